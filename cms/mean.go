package cms

import "slices"

// CountMean estimates how often key was added, with errors in both directions. It is
// closer to the truth than Count for rare keys among many, but has no error bound. Each
// row subtracts the count that it expects from other keys, and the median of the rows
// is the result (Deng and Rafiei 2007). The result is between 0 and Count. For a
// conservative sketch, whose rows do not add up to the total, it equals Count.
func (s *Sketch) CountMean(key []byte) float64 { return s.CountMeanHash(s.Hash(key)) }

// CountMeanString is like CountMean for a string key.
func (s *Sketch) CountMeanString(key string) float64 { return s.CountMeanHash(s.HashString(key)) }

// CountMeanHash is like CountMean for a key with the hash h. See AddHash for h.
func (s *Sketch) CountMeanHash(h uint64) float64 {
	upper := float64(s.CountHash(h))
	if s.conservative || s.width < 2 {
		return upper
	}
	x, g := spread(h)
	var rows [maxDepth]float64
	for i := range s.depth {
		c := float64(s.at(place(s.width, i, x, g)))
		rows[i] = c - (float64(s.total)-c)/float64(s.width-1)
	}
	slices.Sort(rows[:s.depth])
	median := (rows[(s.depth-1)/2] + rows[s.depth/2]) / 2
	return min(max(median, 0), upper)
}

// at returns counter i, whatever its size.
func (c *counters) at(i uint64) uint64 {
	if c.wide != nil {
		return c.wide[i]
	}
	return uint64(c.narrow[i])
}
