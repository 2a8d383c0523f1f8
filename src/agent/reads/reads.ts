/**
 * The way of a client agent's calls through its table of results (table/table.ts), between the gate and the call to a
 * server. The calls of its listeners, services and checks pass here, so the table sees the writes and the replies that it
 * must not fall behind. The front ends ask the cache and the last known answers first, whose misses then come here.
 */
import type { SnapshotCaller } from '../../model/cluster/snapshot.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import { mayHaveView, type ReadArgs, type Result } from './table/methods.ts'
import { isOwnWrite, type OwnWrites } from './table/own-writes.ts'
import type { ResultTable } from './table/table.ts'
import { isStaleRead } from './views/queries.ts'
import type { Views } from './views/views.ts'
import type { WatchedReads } from './views/watched-reads.ts'

export interface ReadsDeps {
  results: ResultTable
  writes: OwnWrites
  views: Views
  watched: Pick<WatchedReads, 'call'>
  /** Sends a call to a server. */
  direct: Pick<Caller, 'call'>
  snapshot: SnapshotCaller
}

export interface Reads extends Caller {
  snapshot: SnapshotCaller
}

export function makeReads({ results, writes, views, watched, direct, snapshot }: ReadsDeps): Reads {
  function call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> {
    const query = args as ReadArgs
    // 1. A write holds back the results that it may change.
    if (isOwnWrite(method)) return writes.send(method, args, () => direct.call(method, args, context))
    // 2. A stale read is served from its view. If that fails, its RPC confirms the view, or opens one.
    if (mayHaveView(method) && isStaleRead(query))
      return views.read({ method, args: query }, context) as Promise<Reply<M>>
    // 3. A read that blocks, or refreshes the cache, waits on the stream of its service, or else at a server.
    // 4. Any other call goes to a server.
    const reply = (query.MinQueryIndex || query.UseCache ? watched : direct).call(method, args, context)
    if (!mayHaveView(method)) return reply
    // 5. From now on, the view of that read is served only if it has reached this reply.
    return reply.then((result) => {
      views.observe(method, query, (result as Result).Index)
      return result
    })
  }

  return {
    call,
    peek: views.peek,
    snapshot: (request, archive) =>
      snapshot(request, archive).finally(() => {
        if (request.Op === 'restore') results.clear('view')
      }),
  }
}
