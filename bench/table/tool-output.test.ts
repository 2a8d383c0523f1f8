/** The parsers accept the load generators' reports, and reject those with a failed request. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseStat } from './processes.ts'
import { percentile } from './statistics.ts'
import {
  countDnsperf,
  countWrk,
  parseDnsperf,
  parseDnsperfLatencies,
  parseGrpcFailures,
  parseH2load,
  parseH2loadLog,
  parseWrk,
} from './tool-output.ts'

const WRK = `Running 1s test @ http://127.0.0.1:8500/v1/kv/bench/get
  1 threads and 32 connections
  Thread Stats   Avg      Stdev     Max   +/- Stdev
    Latency     1.21ms    1.02ms  15.10ms   93.99%
    Req/Sec    28.61k     5.52k   35.12k    70.00%
  Latency Distribution
     50%  940.00us
     90%    1.85ms
     99%    6.25ms
  28442 requests in 1.00s, 10.93MB read
Requests/sec:  28401.17
Transfer/sec:     10.92MB
`

const H2LOAD = `TLS Protocol: TLSv1.3
Application protocol: h2
finished in 2.00s, 2650.50 req/s, 120.31KB/s
requests: 5301 total, 5333 started, 5301 done, 5301 succeeded, 0 failed, 0 errored, 0 timeout
status codes: 5301 2xx, 0 3xx, 0 4xx, 0 5xx
`

const DNSPERF = `> NOERROR web.service.consul A 0.000512
> NOERROR web.service.consul A 0.002000
Statistics:

  Queries sent:         3480
  Queries completed:    3480 (100.00%)
  Queries lost:         0 (0.00%)

  Response codes:       NOERROR 3480 (100.00%)
  Run time (s):         2.001
  Queries per second:   1739.130435
`

test('wrk', () => {
  assert.deepEqual(parseWrk(WRK), { requests: 28_442, rate: 28_401.17, p99Ms: 6.25 })
  assert.equal(parseWrk(WRK.replace('6.25ms', '500.00us')).p99Ms, 0.5)
  assert.equal(parseWrk(WRK.replace('6.25ms', '1.50s ')).p99Ms, 1500)
  assert.throws(() => parseWrk(`${WRK}  Non-2xx or 3xx responses: 1\n`), /failed/)
  assert.throws(() => parseWrk(`${WRK}  Socket errors: connect 0, read 1, write 0, timeout 0\n`), /failed/)
  assert.throws(() => parseWrk(WRK.replace('28442', '0')), /no request completed/)
})

test('counted failures are not part of the rate', () => {
  const errors = '  Socket errors: connect 0, read 1, write 0, timeout 2\n  Non-2xx or 3xx responses: 14221\n'
  assert.deepEqual(countWrk(WRK + errors), { requests: 14_221, rate: 28_401.17 / 2, failed: 14_224, p99Ms: 6.25 })
  assert.equal(countWrk(WRK).failed, 0)
  const halved = DNSPERF.replace('NOERROR 3480 (100.00%)', 'NOERROR 1740 (50.00%), SERVFAIL 1740 (50.00%)')
  const { requests, rate, failed } = countDnsperf(halved.replace('lost:         0', 'lost:         2'))
  assert.deepEqual([requests, Math.round(rate), failed], [1740, 870, 1742])
})

test('h2load', () => {
  assert.deepEqual(parseH2load(H2LOAD, 32), { requests: 5301, rate: 2650.5 })
  for (const counter of ['failed', 'errored', 'timeout', '3xx', '4xx', '5xx']) {
    assert.throws(() => parseH2load(H2LOAD.replace(`0 ${counter}`, `10 ${counter}`), 32), /failed/)
  }
  assert.throws(() => parseH2load(H2LOAD.replace('protocol: h2', 'protocol: http/1.1'), 32), /negotiated http\/1.1/)
  assert.throws(() => parseH2load(H2LOAD.replace('5333 started', '5332 started'), 32), /lost connections/)
  assert.deepEqual(parseH2loadLog('1700000000\t200\t1500\n1700000001\t200\t250\n'), [1.5, 0.25])
  assert.throws(() => parseH2loadLog('1700000000\t-1\t1500\n'), /status -1/)
})

test('dnsperf', () => {
  assert.deepEqual(parseDnsperf(DNSPERF), { requests: 3480, rate: 1739.130435 })
  assert.deepEqual(parseDnsperfLatencies(DNSPERF), [0.512, 2])
  assert.throws(() => parseDnsperf(DNSPERF.replace('0 (0.00%)', '1 (0.00%)')), /failed/)
  // One failure in many rounds to 100.00%.
  assert.throws(() => parseDnsperf(DNSPERF.replace('NOERROR 3480 (100.00%)', '$&, SERVFAIL 1 (0.00%)')), /failed/)
})

test('gRPC metrics', () => {
  const counter = (code: string, method: string, count: string) =>
    `grpc_server_handled_total{grpc_code="${code}",grpc_method="${method}",grpc_type="unary"} ${count}\n`
  const metrics = counter('OK', 'Put', '1.2e+06') + counter('Unknown', 'Put', '3') + counter('Unknown', 'Range', '7')
  assert.equal(parseGrpcFailures(metrics, 'Put'), 3)
  assert.throws(() => parseGrpcFailures(metrics, 'Txn'), /no counters/)
})

test('/proc/PID/stat', () => {
  const stat = '42 (a) b) S 1 42 42 0 -1 4194304 100 0 0 0 12 3 5 1 20 0 7 0 1000 1 1'
  assert.deepEqual(parseStat(stat), { ownMs: 150, reapedMs: 60 })
})

test('percentile', () => {
  const descending = Array.from({ length: 200 }, (_, i) => 200 - i)
  assert.equal(percentile(descending, 0.99), 198)
  assert.equal(percentile([7], 0.99), 7)
})
