/** When a client agent may restart, and when it is healthy again. */
import type { Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { RestartRole } from './restarts.ts'

const LEADER_TIMEOUT_MS: Millis = 1_500

export function clientRestartRole(
  { host, config }: { host: Pick<Host, 'now' | 'wake'>; config: Pick<RuntimeConfig, 'autoConfig'> },
  servers: Pick<Caller, 'call'>,
): RestartRole {
  async function problem(): Promise<string | undefined> {
    const signal = new Cancellation()
    const reply = servers.call('Status.Leader', {}, { signal }).catch(() => undefined)
    const leader = (await settledWithin(host, LEADER_TIMEOUT_MS, reply)) ? await reply : undefined
    signal.abort()
    if (leader === undefined) return 'it reaches no server'
    return leader === '' ? 'the cluster has no leader' : undefined
  }

  return {
    problem,
    async claimTurn() {
      // Its certificate is handed over. If the next program failed, an earlier version would not use the stored one.
      const found = config.autoConfig.client?.by === 'auto_encrypt' ? await problem() : undefined
      return found && `${found}, and this agent cannot get a certificate without a leader`
    },
  }
}
