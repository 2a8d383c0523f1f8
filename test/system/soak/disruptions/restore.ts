/**
 * Saves a snapshot, writes a key, and restores the snapshot, through a client agent. The load is paused because the
 * restore would undo its writes; sidecars, subscriptions and pooled connections stay open.
 */
import { ELECTION_ERRORS } from '../errors.ts'
import { type Disruption, pick } from '../soak.ts'

const PATH = '/v1/kv/soak/restored'

export const disruption: Disruption = {
  tolerated: ELECTION_ERRORS,
  run: ({ datacenter, withoutLoad }, sequence) =>
    withoutLoad(async () => {
      const operator = pick(datacenter.clients, sequence)
      await datacenter.call(operator, 'PUT', PATH, sequence)
      const snapshot = await datacenter.request(operator, 'GET', '/v1/snapshot')
      await datacenter.call(operator, 'PUT', PATH, 'written after the snapshot')
      await datacenter.request(operator, 'PUT', '/v1/snapshot', snapshot)
      for (const server of datacenter.servers) {
        await datacenter.until(`${server.name} serves the restored state`, async () => {
          return (await datacenter.call(server, 'GET', `${PATH}?stale&raw`)) === sequence
        })
      }
    }),
}
