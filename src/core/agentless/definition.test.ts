import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NO_DEFINITION } from '../../model/catalog/health.ts'
import { approximateBytes, monitorKind, networkProbe, periodMs, probeCost, timeoutMs } from './definition.ts'

const SECOND = 1e9
const definition = (fields: object) => ({ ...NO_DEFINITION, ...fields })

test('a target makes a probe, in the order of consul-esm, and a TTL alone a lease', () => {
  const all = { HTTP: 'http://a', TCP: 'a:1', GRPC: 'a:1', UDP: 'a:1', H2PING: 'a:1', TTL: SECOND }
  const kinds = Object.keys(all).map((_, at) => {
    const rest = definition(Object.fromEntries(Object.entries(all).slice(at)))
    return networkProbe(rest, 10)?.kind ?? monitorKind(rest)
  })
  assert.deepEqual(kinds, ['http', 'tcp', 'grpc', 'udp', 'h2ping', 'lease'])
})

test('no definition starts a process', () => {
  const commands = { ScriptArgs: ['true'], DockerContainerID: 'c', OSService: 's', AliasNode: 'n', Interval: SECOND }
  assert.equal(monitorKind(definition(commands)), undefined)
  assert.equal(networkProbe(definition(commands), 10), undefined)
  // An agent would prefer the script.
  assert.equal(networkProbe(definition({ ...commands, H2PING: 'a:1' }), 10)?.kind, 'h2ping')
})

test('intervals, TTLs and timeouts have defaults and bounds', () => {
  const periods = [0, -1, 1, 5 * SECOND].map((Interval) => periodMs(definition({ TCP: 'a:1', Interval })))
  assert.deepEqual(periods, [30_000, 30_000, 1_000, 5_000])
  assert.equal(periodMs(definition({ TTL: 1, Interval: 9 * SECOND })), 1_000)
  const timeouts = [0, SECOND, 3_600 * SECOND].map((Timeout) => timeoutMs(definition({ Timeout })))
  assert.deepEqual(timeouts, [10_000, 1_000, 60_000])
})

test('an HTTP probe keeps the whole request, and the smaller limit of its output', () => {
  const request = { Method: 'POST', Body: 'b', Header: { A: ['1'] }, DisableRedirects: true, OutputMaxSize: 5 }
  assert.deepEqual(networkProbe(definition({ HTTP: 'https://a', TLSServerName: 'n', ...request }), 10), {
    kind: 'http',
    url: 'https://a',
    method: 'POST',
    headers: { A: ['1'] },
    body: 'b',
    redirects: false,
    tls: { skipVerify: false, serverName: 'n' },
    timeout: 10_000,
    outputMax: 5,
  })
})

test('TLS and a large definition make a probe cost more', () => {
  const Header = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`h${at}`, ['x']]))
  const all = [{ HTTP: 'http://a' }, { HTTP: 'HTTPS://a' }, { HTTP: 'http://a', Header }].map(definition)
  assert.deepEqual(
    all.map((each) => probeCost(each, approximateBytes(each))),
    [1, 10, 6],
  )
})
