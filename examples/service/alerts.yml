# One failure keeps a rate above 0 for the whole range of the query. So each alert waits longer than its
# range, and only a failure that goes on pages anybody. The ranges assume a scrape every 15 seconds.
groups:
  - name: distkit
    rules:
      - alert: RedisIsDown
        expr: rate(ratelimit_redis_failures_total[1m]) > 0
        for: 3m
        annotations:
          summary: Redis does not answer the limiter. If the limiter fails closed, customers get 503.
      - alert: LimitsAreDecidedLocally
        expr: sum without (protocol, outcome) (rate(ratelimit_decisions_total{by="fallback"}[1m])) > 0
        for: 3m
        annotations:
          summary: Each instance enforces only its share of the limits.
      - alert: ManyRequestsAreRefused
        expr: sum(rate(ratelimit_decisions_total{outcome="refused"}[1m])) / sum(rate(ratelimit_decisions_total[1m])) > 0.2
        for: 5m
        annotations:
          summary: There is a flood, or a limit is too low.
      # The range must be longer than LoadTimeout plus the backoff of 51 seconds, or the alert flaps.
      - alert: DatabaseFails
        expr: rate(cache_load_errors_total[3m]) / rate(cache_loads_total[3m]) > 0.05
        for: 5m
        annotations:
          summary: Loads fail. A hang shows only after LoadTimeout or WithStoreTimeout, by default a minute.
      - alert: CacheServesStaleValues
        expr: rate(cache_stale_total[1m]) > 0
        for: 5m
        annotations:
          summary: Stale-if-error hides an outage or a hang. Its answers count as hits.
      - alert: CacheGetsNoInvalidations
        expr: rate(cache_unsubscribed_seconds_total[1m]) > 0.1
        for: 3m
        annotations:
          summary: The cache reloads every key once in each WithMaxStaleness.
      - alert: InvalidationsAreUnsent
        expr: cache_unsent_invalidations > 0
        for: 3m
        annotations:
          summary: Other instances have not been told of a write.
