/** Where the figures of docs/internals/measurements.md stand in the text that their benchmarks print. */

/** A pattern whose groups are the cells of the row. With several benchmarks, the cells of each follow in turn. */
type Source = [benchmarks: string | string[], pattern: RegExp]

/** The columns of a step of `scale`: its result, the stall by the wall clock, and the memory. */
const scaleStep = (start: string): Source => [
  'scale',
  new RegExp(`^${start}.*stall .*, (\\S+ ms) wall clock.*; (\\d+ MB)$`, 'm'),
]
const agentless = (pattern: RegExp): Source => [['agentless-half', 'agentless'], pattern]
const bulkHistory = (label: string): Source => [
  'kv-history',
  new RegExp(`^${label} +(\\S+) \\(\\S+\\) ms, stall (\\S+) `, 'm'),
]
const page = (label: string): Source => ['kv-paging', new RegExp(`^${label} +(\\S+) / (\\S+) ms`, 'm')]
const kvExport = (label: string): Source => ['kv-paging', new RegExp(`^kv export ${label}.* (\\S+ s), (\\d+ MB)`, 'm')]
const workers = (label: string): Source => [
  'workers',
  new RegExp(`${label}: (\\d+) workers, (\\S+) requests/s, (\\S+ µs) .*main thread (\\d+ %)`),
]
const expiry = (label: string): Source => ['kv-expiry', new RegExp(`${label}.*? (\\S+ ms)`)]
const sites = (label: string): Source => ['sites', new RegExp(`^${label} {2,}(.+)`, 'm')]

export const COMPONENT_FIGURES: Record<string, Source> = {
  'scale-put': scaleStep('put .* (\\S+ s), '),
  'scale-writes': scaleStep('steady writes(?=.*; (\\S+ writes/s))'),
  'scale-snapshot': scaleStep('a snapshot +took (\\S+ ms)'),
  'scale-restart': scaleStep('kill -9, restart +(\\S+ ms)'),
  'scale-list': scaleStep('GET /v1/kv/\\?recurse +(\\S+ MB in \\S+ ms)'),
  'scale-delete': scaleStep('DELETE \\S+ +(\\S+ ms)'),

  'agentless-renewals': agentless(/renewals per second: (\d+ of \d+)/),
  'agentless-slowest': agentless(/failed; the slowest took (\S+ ms)/),
  'agentless-false': agentless(/checks and leases that changed: (\d+)/),
  'agentless-entries': agentless(/Raft entries, including those of coordinates: (\d+)/),
  'agentless-leader': agentless(/leader: (\d+% of a core, \d+ MB)/),
  'agentless-check': agentless(/from a failure just after a probe.*: (\S+ s to \S+ s)/),
  'agentless-lease': agentless(/from the last renewal.*: (\S+ s to \S+ s)/),
  'agentless-failover': agentless(/renewals succeed again after (\S+ s)/),
  'agentless-changed': agentless(/leader is killed\n.*\n +checks and leases that changed: (\d+)/),
  'agentless-expiry': agentless(/critical after (\S+ s)/),

  'workers-off': workers('max = 0'),
  'workers-on': workers('defaults'),

  'history-puts': ['kv-history', /durable puts.* (\S+), (\S+), (\S+)/],
  'history-cpu': ['kv-history', /CPU time per put.* (\S+), (\S+), (\S+)/],
  'history-memory': ['kv-history', /10 per key +(\d+ bytes).*\n.* 1 per key +(\d+ bytes)/],
  'history-delete': bulkHistory('recursive delete of \\d+ keys'),
  'history-read': bulkHistory('the deleted tree with \\?at'),
  'history-restore': bulkHistory('its restore'),
  'history-purge': bulkHistory('its purge'),

  'page-entries': page('a page of 100 entries at a random key'),
  'page-client': page('the same through the client agent'),
  'page-scattered': page('a page for a token .*keys'),
  'page-folders': page('a page of 100 folders'),
  'page-count': ['kv-paging', /^\?count of \d+ keys +(\S+ ms)/m],
  'export-tenth': kvExport('of a tenth'),
  'export-all': kvExport('of all keys'),
  'export-stale': kvExport('-stale'),

  'expiry-single': expiry('a single key'),
  'expiry-stall': expiry('longest event loop stall'),
  'expiry-read': expiry('slowest read'),
  'expiry-write': expiry('slowest write'),
  'expiry-all': expiry('until the last key is gone'),

  'sites-failover': sites('failover, for a watch'),
  'sites-failover-dns': sites('failover, in DNS'),
  'sites-return': sites('return, for a watch'),
  'sites-return-dns': sites('return, in DNS'),
  'sites-lag': sites('a write in the primary.*secondary'),
  'sites-copy': sites('the first copy .*bytes'),
  'sites-pause': sites('the longest pause .*secondary'),
  'sites-write': sites('the slowest write .*secondary'),
  'sites-idle-before': sites('idle CPU time without .*secondary'),
  'sites-idle': sites('idle CPU time with them.*secondary'),
}
