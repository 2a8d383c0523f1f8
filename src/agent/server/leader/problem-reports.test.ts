import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Log } from '../../../base/logging/log.ts'
import type { Metrics } from '../../../base/metrics/metrics.ts'
import type { ServerHealth } from '../../../model/cluster/operator.ts'
import { ProblemReports } from './problem-reports.ts'

test('the problem of a removed server stays long enough for a scrape', () => {
  let gauges = 0
  const metrics = { gauge: () => gauges++, removeGauge: () => gauges-- } as unknown as Metrics
  const reports = new ProblemReports(metrics, { warn() {} } as unknown as Log)
  const server = { Name: 's2', Problem: { Kind: 'link', Detail: '' } } as ServerHealth
  for (const now of [0, 2_000, 4_000]) reports.update(now, [server])
  reports.update(100_000, [])
  assert.equal(gauges, 1)
  reports.update(124_000, [])
  assert.equal(gauges, 0)
})
