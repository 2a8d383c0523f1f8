/** Expiry warnings start a month ahead, or late in a short lifetime, and repeat hourly. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeTestCa } from '../../../../test/support/certificates.ts'
import { makeLog } from '../../../base/logging/log.ts'
import { NO_METRICS } from '../../../base/metrics/metrics.ts'
import { CERTIFICATE_TELEMETRY } from '../../telemetry/expiry.testing.ts'
import { watchExpiry } from './expiry.ts'

test('warns about a certificate that expires within a month, until it is renewed', async () => {
  const authority = await makeTestCa()
  const certValid = async (fromDays: number, untilDays: number) => (await authority.issue({ fromDays, untilDays })).cert
  const warnings: string[] = []
  const log = makeLog(
    'agent',
    ({ message }) => warnings.push(message),
    () => 'warn',
  )
  let read = () => 0
  let wake = () => {}
  const metrics = {
    ...NO_METRICS,
    gauge(_: string, readGauge: () => number) {
      read = readGauge
    },
  }
  const host = {
    now: () => 0,
    date: () => Date.now(),
    metrics,
    wake(_: number, run: () => void) {
      wake = run
      return () => {}
    },
  }
  const expiry = watchExpiry(host, log, CERTIFICATE_TELEMETRY)
  function watch(cert: string): void {
    const internalRpc = { options: { cert }, ...(cert !== '' && { source: { file: 'agent.pem' } }) }
    const config = { tls: { internalRpc, https: {}, grpc: {} }, ports: {} }
    expiry.configure(config as Parameters<typeof expiry.configure>[0])
  }
  assert.ok(Number.isNaN(read()))
  watch(await certValid(-300, 31))
  assert.deepEqual(warnings, [])
  assert.ok(Math.abs(read() - 31 * 86_400) < 60)
  watch(await certValid(-300, 29))
  wake()
  assert.deepEqual(warnings.splice(0), Array(2).fill('agent TLS certificate will expire soon: renew it, and reload'))
  // A lifetime of ten days.
  watch(await certValid(-5, 5))
  assert.deepEqual(warnings, [])
  watch(await certValid(-7, 3))
  watch(await certValid(-7, -1))
  assert.deepEqual(warnings.splice(0), [
    'agent TLS certificate will expire soon: renew it, and reload',
    'agent TLS certificate has expired: renew it, and reload',
  ])
  watch('')
  assert.ok(Number.isNaN(read()))
  expiry.watchIssued(await certValid(-7, 3))
  assert.deepEqual(warnings, [])
  assert.ok(Math.abs(read() - 3 * 86_400) < 60)
  expiry.stop()
})
