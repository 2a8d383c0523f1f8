/**
 * Applies what an agent knows of its own instances (core/live/own-rows.ts) to each reply that no server with a
 * leader has just given. Results are held uncorrected, so an instance that recovers is returned again.
 */
import { OwnRows, type OwnRule } from '../../core/live/own-rows.ts'
import type { OwnState } from '../../model/catalog/own-state.ts'
import type { Args, Method, Reply } from '../../model/rpc.ts'
import { isCurrent, type OwnInstances, type ReplySource } from '../../serve/own-instances.ts'
import { KEPT_READS, type ReadArgs, type Result, tagsOf } from './table/methods.ts'

export interface OwnInstancesDeps {
  datacenter: string
  nodeName: string
  own: OwnState
  /** Only on a server, which believes its cache too unless this holds. */
  isCutOff?: () => boolean
}

export function ownInstances({ datacenter, nodeName, own, isCutOff }: OwnInstancesDeps): OwnInstances {
  /** The last correction of each list, which lasts until the list or the local state changes. */
  const corrections = new WeakMap<object, { revision: number; ruleKey: string; corrected: object }>()

  function isLocal({ Datacenter, PeerName }: ReadArgs, result: Result): boolean {
    // A prepared query may have failed over.
    return (result.Datacenter || Datacenter || datacenter) === datacenter && !PeerName && !result.PeerName
  }

  return {
    correct<M extends Method>(method: M, args: Args<M>, reply: Reply<M>, from: ReplySource, onlyPassing: boolean) {
      const read = KEPT_READS.get(method)
      const result = reply as Result & { streamed?: boolean }
      if (read?.correction === undefined || (from === 'call' && isCurrent(result) && !result.streamed)) return reply
      if (from === 'cache' && isCutOff?.() === false) return reply
      const { correction, listing } = read
      const field = listing?.field ?? 'NodeServices'
      const rows = result[field] as object | null | undefined
      if (!rows || !isLocal(args as ReadArgs, result)) return reply
      const rule = ruleOf(method, args as ReadArgs, result, from, onlyPassing)
      const [revision, ruleKey] = [own.revision(), correction + JSON.stringify(rule)]
      let known = corrections.get(rows)
      if (known?.revision !== revision || known.ruleKey !== ruleKey) {
        known = { revision, ruleKey, corrected: new OwnRows(nodeName, own, rule)[correction](rows as never) }
        corrections.set(rows, known)
      }
      return known.corrected === rows ? reply : ({ ...result, [field]: known.corrected } as Reply<M>)
    },
  }
}

function ruleOf(method: Method, args: ReadArgs, result: Result, from: ReplySource, onlyPassing: boolean): OwnRule {
  const { Filter = '', State = 'any' } = args
  // Only the servers know the tags of a prepared query, and the cache does not refresh its result.
  const isPrepared = method === 'PreparedQuery.Execute'
  return {
    onlyPassing,
    ignoredCheckIds: result.IgnoreCheckIDs ?? [],
    tags: isPrepared || Filter.includes('Tags') ? 'any' : (tagsOf(args) ?? []),
    selectsStatus: Filter !== '' || State !== 'any',
    isOutOfTouch: isPrepared || from === 'last-known' || !isCurrent(result),
    omitsFailing: from === 'last-known',
  }
}
