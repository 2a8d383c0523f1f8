import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AutopilotState } from '../endpoints/operator.ts'
import type { BackupStatus, CaRoots, CertificateReport, Peering } from '../index.ts'
import { assessCertificates, assessQuorum, severityOfBackup, severityOfPeering, worstVerdict } from './assess.ts'

const read = <T>(value: T | undefined, failure?: string) => ({ value, missing: false, failure })
const LEADER = read('10.0.0.1:8300')
const autopilot = (FailureTolerance: number, ...healthy: boolean[]) =>
  ({
    FailureTolerance,
    Healthy: healthy.every(Boolean),
    Servers: Object.fromEntries(healthy.map((Healthy, at) => [at, { Healthy }])),
  }) as AutopilotState

test('only tolerance left, or a single dev server, counts as healthy', () => {
  for (const [state, isDev, expected] of [
    [autopilot(1, true, true, true), false, 'healthy passing'],
    [autopilot(1, true, true, true, true, false), false, 'degraded warning'],
    [autopilot(0, true, true, false), false, 'exhausted critical'],
    [autopilot(0, true, true), false, 'exhausted warning'],
    [autopilot(0, true, true), true, 'exhausted warning'],
    [autopilot(0, true), false, 'single warning'],
    [autopilot(0, true), true, 'dev passing'],
  ] as const) {
    const found = assessQuorum(LEADER, read(state), isDev)
    assert.equal(`${found.state} ${found.verdict}`, expected)
  }
})

test('no leader is critical even without permission, and a failed read proves nothing', () => {
  const healthy = autopilot(1, true, true, true)
  assert.equal(assessQuorum(read(''), read<AutopilotState>(undefined, 'denied'), true).verdict, 'critical')
  assert.deepEqual(assessQuorum(LEADER, read(healthy, 'timeout'), false), { verdict: 'unchecked' })
  assert.deepEqual(assessQuorum(read('10.0.0.1:8300', 'no servers'), read(healthy), false), { verdict: 'unchecked' })
  assert.deepEqual(assessQuorum(read<string>(undefined), read(healthy), false), { verdict: 'loading' })
  assert.equal(worstVerdict(['passing', 'unchecked', 'warning']), 'warning')
})

test('a short-lived certificate is a problem only if nothing renews it', () => {
  const at = (days: number) => new Date(days * 86_400_000).toISOString()
  const roots = {
    Roots: [
      { Name: 'root', Active: true, NotAfter: at(20) },
      { Name: 'old', NotAfter: at(1) },
    ],
  } as CaRoots
  const report = {
    thresholds: { critical_days: 7, warning_days: 30 },
    certificates: [
      { id: 'ca-root-primary', subtype: 'root', name: 'again', not_after: at(20) },
      { subtype: 'service', name: 'expired', not_after: at(-1), auto_renewable: true },
      {
        subtype: 'service',
        name: 'stuck',
        not_after: at(2),
        auto_renewable: true,
        renewal_failure: { failure_reason: 'x' },
      },
      { subtype: 'service', name: 'renewed', not_after: at(3), auto_renewable: true },
      { subtype: 'tls', name: 'manual', not_after: at(4), auto_renewable: false },
    ],
  } as unknown as CertificateReport
  assert.deepEqual(
    assessCertificates(roots, report, 0).map(({ name, severity }) => `${name} ${severity}`),
    ['expired critical', 'stuck critical', 'renewed passing', 'manual critical', 'root warning'],
  )
})

test('a backup becomes overdue without a new response', () => {
  const status = {
    Status: 'passing',
    Interval: '1h30m0s',
    LastSuccess: { Time: new Date(0).toISOString() },
  } as BackupStatus
  assert.deepEqual(
    [3, 3.1].map((hours) => severityOfBackup(status, hours * 3_600_000)),
    ['passing', 'critical'],
  )
})

test('a peering is a problem if it fails, was terminated, or cannot replicate', () => {
  const of = (State: string, LastError?: string) => severityOfPeering({ State, StreamStatus: { LastError } } as Peering)
  assert.deepEqual(
    [of('FAILING'), of('TERMINATED'), of('ACTIVE', 'too large'), of('ACTIVE'), of('PENDING')],
    ['critical', 'warning', 'warning', 'passing', 'passing'],
  )
})
