/** Joins replicated KV prefixes to a server. Their code is loaded once this server leads and a prefix is declared. */
import { messageOf } from '../../../base/message-of.ts'
import type { Index } from '../../../base/text/units.ts'
import { kvTableIndex } from '../../../core/store/kv/kv.ts'
import { recordedPrefixes } from '../../../core/store/sites/copies.ts'
import { declarations } from '../../../core/store/sites/declarations.ts'
import { systemMetadataIndex } from '../../../core/store/system-metadata.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { ServerFeature } from '../../dispatch/server-feature.ts'
import type { ReplicationDeps, Tenure } from './deps.ts'

const LOAD_RETRY_MS = 1000

export function openKvReplication(
  deps: ReplicationDeps,
  authorize: Authorize,
): ServerFeature<'KVReplication.List' | 'KVReplication.Pull'> {
  const { host, raft } = deps
  const { store } = raft
  const load = lazyModule(async () => new (await import('./prefixes.ts')).Prefixes(deps))
  let prefixes: Awaited<ReturnType<typeof load>> | undefined
  let tenure: Tenure | undefined
  let restore: { at: Index; kvIndex: Index } | undefined

  const isUsed = () => store.read((txn) => declarations(txn, 'prefix').length + recordedPrefixes(txn).length > 0)

  async function update() {
    prefixes = await load()
    prefixes.update(tenure)
    return prefixes
  }

  function recheck(): void {
    if (prefixes === undefined && (tenure === undefined || !isUsed())) return
    update().catch((error: unknown) => {
      deps.log.error('failed to start the replication of keys, will retry', { error: messageOf(error) })
      host.wake(host.now() + LOAD_RETRY_MS, recheck)
    })
  }

  const duty = {
    start() {
      tenure = { kvIndex: store.read(kvTableIndex), restore }
      recheck()
    },
    stop() {
      tenure = undefined
      prefixes?.update(undefined)
    },
  }
  store.onChange(['system-metadata'], recheck)
  store.onReplace(() => {
    if (tenure === undefined) return
    restore = { at: store.applied, kvIndex: store.read(kvTableIndex) }
    duty.stop()
    duty.start()
  })

  return {
    duty,
    handlers: {
      async 'KVReplication.List'({ Token }) {
        const authorizer = await authorize(Token)
        const Replications = isUsed() ? (await update()).list(authorizer) : []
        const isFiltered = Replications.length < store.read((txn) => declarations(txn, 'prefix')).length
        return {
          Index: Math.max(1, store.read(systemMetadataIndex)),
          LastContact: 0,
          KnownLeader: true,
          ...(isFiltered && isAuthenticated(Token) && { ResultsFilteredByACLs: true }),
          Replications,
        }
      },
      async 'KVReplication.Pull'(args, context) {
        if (tenure === undefined) throw new ConsulError('no-leader')
        return (prefixes ?? (await update())).pull(args, context?.signal)
      },
    },
  }
}
