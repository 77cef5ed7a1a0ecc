package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
)

var bucket = []byte("rows")

// disk is an httpquorum.DurableMap on bbolt.
type disk struct{ db *bolt.DB }

func openDisk(dir string) (*disk, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	// Without a timeout, Open waits forever if another process has the file.
	db, err := bolt.Open(filepath.Join(dir, "rows.db"), 0o600, &bolt.Options{Timeout: 5 * time.Second})
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", dir, err)
	}
	err = db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	})
	if err != nil {
		db.Close()
		return nil, err
	}
	return &disk{db}, nil
}

func (d *disk) Get(_ context.Context, key string) ([]byte, error) {
	var row []byte
	err := d.db.View(func(tx *bolt.Tx) error {
		row = bytes.Clone(tx.Bucket(bucket).Get([]byte(key))) // bbolt's slice is valid only in the transaction
		return nil
	})
	return row, err
}

func (d *disk) Set(_ context.Context, key string, row []byte) error {
	return d.db.Update(func(tx *bolt.Tx) error {
		if row == nil {
			return tx.Bucket(bucket).Delete([]byte(key))
		}
		return tx.Bucket(bucket).Put([]byte(key), row)
	})
}

func (d *disk) Scan(_ context.Context, f func(key string, row []byte)) error {
	return d.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(bucket).ForEach(func(key, row []byte) error {
			f(string(key), row)
			return nil
		})
	})
}
