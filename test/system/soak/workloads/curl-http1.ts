/** A shell script's requests over HTTP/1.1, each on its own connection: a write, reads, and one without a token. */
import assert from 'node:assert/strict'
import { pick, type Workload } from '../soak.ts'

const READS = ['status/leader', 'catalog/nodes', 'catalog/services?stale', 'health/state/any', 'agent/members']

export const workload: Workload = {
  stepsPerSecond: 1,
  expectedLogs: [/Permission denied.* on "soak\/anonymous"/],
  prepare:
    ({ datacenter, clients, ledger }) =>
    (sequence) => {
      const base = `https://${pick(datacenter.agents, sequence).address}/v1`
      return ledger.write(async (key, value) => {
        const [written, read] = await clients.curl('1.1', [
          { url: `${base}/kv/${key}`, body: value },
          { url: `${base}/kv/${key}?raw&consistent` },
          { url: `${base}/kv/soak/anonymous`, body: value, token: '', status: 403 },
          ...READS.map((path) => ({ url: `${base}/${path}` })),
        ])
        assert.deepEqual([written!.trim(), read], ['true', value])
      })
    },
}
