/** curl over HTTP/2: a write through one agent, read back through the others. The client closes each connection. */
import assert from 'node:assert/strict'
import { pick, type Workload } from '../soak.ts'

export const workload: Workload = {
  stepsPerSecond: 1,
  prepare:
    ({ datacenter: { agents }, clients, ledger }) =>
    (sequence) =>
      ledger.write(async (key, value) => {
        const writer = pick(agents, sequence)
        const [written, ...read] = await clients.curl('2', [
          { url: `https://${writer.address}/v1/kv/${key}`, body: value },
          ...agents.map(({ address }) => ({ url: `https://${address}/v1/kv/${key}?raw&consistent` })),
        ])
        assert.deepEqual([written!.trim(), ...read], ['true', ...agents.map(() => value)])
      }),
}
