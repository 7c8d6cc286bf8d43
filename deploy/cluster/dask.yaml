# Dask's settings for a market's scheduler and workers; see docs/how-to/operator/cluster.md.
# Name this file in DASK_CONFIG. The certificates are read from the folder in which Dask is started.
distributed:
  comm:
    require-encryption: true
    default-scheme: tls
    tls:
      ca-file: cluster-ca.pem
      scheduler: {cert: node.pem, key: node.key}
      worker: {cert: node.pem, key: node.key}
  scheduler:
    preload: [market.service.computing.tls_errors]  # else a broken connection can break another one
    http: {routes: []}  # these pages have no sign-in
    worker-ttl: 60s     # the tasks of a silent worker then go to another one
    allowed-failures: 1  # a task is repeated only once, because it may be what kills its workers
  worker:
    preload: [market.service.computing.tls_errors]
    http: {routes: []}
    profile: {enabled: false}
    # Never write homes' data to disk. A full worker is restarted, because a paused one would never resume.
    memory: {target: false, spill: false, pause: false, monitor-interval: 2s}
  nanny:
    preload: [market.service.computing.tls_errors]
    pre-spawn-environ:
      NUMBA_NUM_THREADS: 1
      MALLOC_TRIM_THRESHOLD_: null  # keep freed memory, which the next solve needs again
  # By default, each idle process spends a few percent of a core on watching itself.
  admin:
    tick: {interval: 1s, cycle: 10s, limit: 30s}
    system-monitor: {interval: 10s}
