/** Runs a source or a copier for each declared prefix while this server leads, and answers the RPCs about them. */
import { quoteGo } from '../../../base/go/quote.ts'
import { ignoreError } from '../../../base/ignore-error.ts'
import { secretsEqual } from '../../../base/logging/secrets.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { lagOf, recentSetAside, stateOfCopy, visibleTo } from '../../../core/kv-replication/status.ts'
import {
  copyRecord,
  declaredAt,
  lastRecord,
  recordCommand,
  recordedPrefixes,
} from '../../../core/store/sites/copies.ts'
import { declarations, findDeclaration } from '../../../core/store/sites/declarations.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import type { KVPullReply, KVPullRequest, KVReplication } from '../../../model/sites/kv-replication.ts'
import { Copier } from './copier.ts'
import type { ReplicationDeps, Tenure } from './deps.ts'
import { Source } from './source.ts'

export class Prefixes {
  readonly #deps: ReplicationDeps
  readonly #running = new Map<string, Source | Copier>()
  /** The prefixes whose record is being deleted. */
  readonly #removing = new Set<string>()
  /** A copier that was stopped may still be proposing chunks, so later ones wait for it. */
  #stopping: Promise<unknown> = Promise.resolve()
  #tenure: Tenure | undefined

  constructor(deps: ReplicationDeps) {
    this.#deps = deps
  }

  /** Call it when the declarations may have changed. @param tenure undefined unless this server leads */
  update(tenure: Tenure | undefined): void {
    const { config, host, raft } = this.#deps
    const declaredAtOf = (prefix: string) => raft.store.read((txn) => declaredAt(txn, prefix))
    for (const [prefix, each] of this.#running) {
      if (tenure === this.#tenure && declaredAtOf(prefix) === each.declaredAt) continue
      this.#running.delete(prefix)
      const stopped = each.stop()
      this.#stopping = this.#stopping.then(() => stopped)
    }
    this.#tenure = tenure
    if (tenure === undefined) return
    for (const declaration of raft.store.read((txn) => declarations(txn, 'prefix'))) {
      const { Prefix } = declaration
      // The deletion of its old record comes back here.
      if (this.#running.has(Prefix) || this.#removing.has(Prefix)) continue
      const at = declaredAtOf(Prefix)!
      this.#running.set(
        Prefix,
        config.datacenter === config.primaryDatacenter
          ? new Source(this.#deps, declaration, at, tenure)
          : new Copier(this.#deps, declaration, at, this.#stopping),
      )
    }
    for (const prefix of raft.store.read(recordedPrefixes)) {
      if (declaredAtOf(prefix) !== undefined || this.#removing.has(prefix)) continue
      // A second restore may bring the declaration back, and what the first has replaced must then still be listed.
      const record = raft.store.read((txn) => lastRecord(txn, prefix))
      if (recentSetAside(record, host.date()).length === 0) this.#removeRecord(prefix)
    }
  }

  list(authorizer: Authorizer): KVReplication[] {
    const { config, host, raft } = this.#deps
    if (this.#tenure === undefined) throw new ConsulError('no-leader')
    return raft.store
      .read((txn) => declarations(txn, 'prefix'))
      .flatMap(({ Prefix }) => {
        const record = raft.store.read((txn) => copyRecord(txn, Prefix))
        const running = this.#running.get(Prefix)
        const progress = running instanceof Copier ? running.progress : undefined
        const problem = running instanceof Source ? running.problem : undefined
        const replication: KVReplication = {
          Prefix,
          State: progress ? stateOfCopy(record, progress, host.now()) : problem === '' ? 'source' : 'waiting',
          Source: config.primaryDatacenter,
          LagMs: progress ? lagOf(progress, host.now()) : 0,
          Error: progress?.error ?? problem ?? '',
          ConflictCount: progress?.conflicts?.count ?? 0,
          Conflicts: progress?.conflicts?.listed ?? [],
          SetAside: recentSetAside(record, host.date()),
        }
        return visibleTo(authorizer, replication) ?? []
      })
  }

  pull(args: KVPullRequest, signal: CancelSignal | undefined): Promise<KVPullReply> {
    const { config, raft } = this.#deps
    const { Prefix, Secret } = args
    const declaration = raft.store.read((txn) => findDeclaration(txn, 'prefix', Prefix))
    if (!secretsEqual(declaration?.Secret ?? '', Secret))
      throw refused(`datacenter ${config.datacenter} does not have this declaration of ${quoteGo(Prefix)}`)
    if (config.datacenter !== config.primaryDatacenter)
      throw refused(`datacenter ${config.datacenter} is not the primary: it names ${config.primaryDatacenter}`)
    const source = this.#running.get(Prefix)
    if (!(source instanceof Source)) throw new ConsulError('no-leader')
    return source.pull(args, signal)
  }

  #removeRecord(prefix: string): void {
    const { config, raft } = this.#deps
    this.#removing.add(prefix)
    raft.replica
      .propose(recordCommand(config.datacenter, prefix, undefined))
      .finally(() => this.#removing.delete(prefix))
      .then(() => this.update(this.#tenure))
      .catch(ignoreError('the record means nothing, and the next update tries again'))
  }
}
