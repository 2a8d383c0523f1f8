/** Copies the declarations for all datacenters (model/sites/declarations.ts) while this server leads a secondary. */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { lacksFeature, type TaggedMember } from '../../../core/gossip/feature-support.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { copyCommands, declarationRows } from '../../../core/store/sites/declarations.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Command, Result } from '../../../model/command.ts'
import { refused } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import { type Watch, type WatchHost, watchQuery } from '../../dispatch/live/watch.ts'
import type { ReplicationDuty } from './replication.ts'
import type { ReplicationProgress } from './replication-progress.ts'

export interface DeclarationsDeps {
  config: { datacenter: string; primaryDatacenter: string }
  host: WatchHost
  store: Pick<Store, 'read'>
  caller: Pick<Caller, 'call'>
  propose(command: Command): Promise<{ result: Result }>
  /** The token for requests to the primary. */
  token(): string
  /** The servers of all datacenters. */
  wanMembers(): readonly TaggedMember[]
  progress: Pick<ReplicationProgress, 'succeeded' | 'failed'>
  log: Log
}

export interface DeclarationsDuty extends ReplicationDuty {
  /** Call it when the servers of another datacenter have changed. */
  recheck(): void
}

export function declarationsDuty(deps: DeclarationsDeps): DeclarationsDuty {
  const { config, host, store, caller, propose, token, wanMembers, progress, log } = deps
  const { datacenter, primaryDatacenter: Datacenter } = config
  let isLeading = false
  let watch: Watch | undefined
  let lastError = ''

  const hasDeclarations = () => store.read(declarationRows).length > 0

  /**
   * A server without the method logs each call of it, and nothing can be declared beside one. But what was declared
   * before it joined can still be removed.
   */
  function isWorthAsking(): boolean {
    const servers = wanMembers().filter(({ tags, status }) => tags.dc === Datacenter && status !== 'left')
    const able = servers.filter((server) => !lacksFeature(server, 'service-failover'))
    return able.length > 0 && (able.length === servers.length || hasDeclarations())
  }

  const watchPrimary = () =>
    watchQuery(host, POLICIES.replication, {
      read: (blocking, signal) =>
        caller.call('Sites.Declarations', { ...blocking, Datacenter, Token: token() }, { signal }),
      async onReply({ Rows }, _replaces, signal) {
        for (const command of store.read((txn) => copyCommands(txn, datacenter, Rows))) {
          if (signal.aborted) return
          const { result } = await propose(command)
          if (result.kind === 'failed') throw refused(result.message)
        }
        lastError = ''
        progress.succeeded('declarations')
      },
      onError(error) {
        const message = messageOf(error)
        const logAt = message === lastError ? log.debug : log.warn
        logAt('replication of declared failovers and prefixes failed (will retry if still leader)', { error: message })
        lastError = message
        progress.failed('declarations', error)
      },
    })

  const duty: DeclarationsDuty = {
    start() {
      isLeading = true
      duty.recheck()
    },
    stop() {
      isLeading = false
      duty.recheck()
    },
    recheck() {
      if (!isLeading || !isWorthAsking()) {
        watch?.stop()
        watch = undefined
        progress.succeeded('declarations')
      } else if (watch === undefined) watch = watchPrimary()
      // A primary that has returned need not wait for the end of a backoff.
      else watch.readNow()
    },
    restart: () => watch?.restart(),
  }
  return duty
}
