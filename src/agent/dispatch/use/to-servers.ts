/** Takes a client agent's reports of use to a server that keeps the record. */
import type { Millis } from '../../../base/text/units.ts'
import { hasFeatureLevel } from '../../../core/gossip/feature-support.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { USE_RECORD_LEVEL } from '../../../model/cluster/use.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { UseDestination } from './reporter.ts'

const TIMEOUT_MS: Millis = 10_000

/** @param servers in the order in which the agent uses them, so that a report needs no connection of its own */
export function toServers(
  pool: Pick<Pool, 'call'>,
  pools: Pools,
  servers: () => readonly ServerInfo[],
): UseDestination {
  // Consul's servers log an error for each method that they lack.
  const keepsRecord = ({ name, failed }: ServerInfo) =>
    !failed && pools.lanServers().some((member) => member.name === name && hasFeatureLevel(member, USE_RECORD_LEVEL))
  return {
    earlyMs: 5000,
    isAvailable: () => servers().some(keepsRecord),
    async send(report) {
      const server = servers().find(keepsRecord)
      if (server === undefined) throw new ConsulError('no-servers')
      return (await pool.call(server.address, 'Callers.Report', report, { timeoutMs: TIMEOUT_MS })).Keeper
    },
  }
}
