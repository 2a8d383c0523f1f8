/**
 * Tells those who follow services what changes in them, out of the stream of commits. Nothing is done for services that
 * nobody follows, and a change costs what changed, not what there is.
 */
import type { Index, Millis } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { rightsToImported } from '../../core/methods/imported.ts'
import {
  type CrowdedNode,
  type HealthSubject,
  type HealthUpdates,
  healthNow,
  healthSubject,
  healthUpdates,
  nodeUpdates,
} from '../../core/store/catalog/health-updates.ts'
import type { Commit, Store } from '../../core/store/store.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { GrpcError } from '../../wire/grpc/frames.ts'
import { Audience, type View } from './audience.ts'
import type { Follower } from './follower.ts'
import type { Begin } from './slices.ts'
import { eventFrame } from './snapshot.ts'

/** How long what there is stays encoded for those who come after. */
const KEPT_MS: Millis = 10_000

export interface Publisher {
  /**
   * @param can what the follower may see: those who may see the same share one
   * @param since when that changed last, at the latest: agents that wait for a later index must hear of it
   * @param again it has followed before, and is told to forget what it knows
   * @returns ends it
   */
  follow(
    subject: HealthSubject,
    { can, since }: { can: Authorizer; since: Index },
    follower: Follower,
    again: boolean,
  ): Cancel
  /** Ends all, each with this. */
  endAll(why: GrpcError): void
}

export function makePublisher(host: Pick<Host, 'now' | 'wake'>, store: Store, begin: Begin): Publisher {
  const subjects = new Map<string, Map<object, Audience>>()
  /** What has to be done before later commits are told: the first is under way. */
  const turns: (() => Iterable<void>)[] = []
  /** How many states have been followed to their end. */
  let life = 0
  let offCommit: Cancel | undefined
  let cancelForget: Cancel | undefined

  function onCommit({ index, changes }: Commit): void {
    const crowded: CrowdedNode[] = []
    const updates = store.read((txn) => healthUpdates(txn, changes, subjects, crowded))
    if (crowded.length === 0 && turns.length === 0) note(index, updates)
    else inTurn(() => lookThrough(index, updates, crowded))
  }

  function note(index: Index, updates: HealthUpdates): void {
    for (const [key, changed] of updates) {
      // Those who followed it may have left since.
      for (const audience of subjects.get(key)?.values() ?? []) {
        if (audience.note(index, changed)) begin(audience.tell())
      }
    }
  }

  /** Then whoever is told an index has been told all that came before it. */
  function inTurn(work: () => Iterable<void>): void {
    if (turns.push(work) === 1) begin(takeTurns())
  }

  function* takeTurns(): Generator<void> {
    for (let work = turns[0]; work !== undefined; work = turns[0]) {
      yield* work()
      turns.shift()
    }
  }

  function* lookThrough(index: Index, updates: HealthUpdates, nodes: readonly CrowdedNode[]): Generator<void> {
    const began = life
    const { rows } = store.snapshot()
    try {
      for (const node of nodes) {
        for (const [subject, changed] of yield* nodeUpdates(rows, node, subjects)) {
          updates.set(subject, new Map([...(updates.get(subject) ?? []), ...changed]))
        }
      }
    } finally {
      rows.release()
    }
    if (life === began) note(index, updates)
  }

  function view(subject: HealthSubject): View {
    const { rows } = store.snapshot()
    const { index, instances } = healthNow(rows, subject)
    // 0 is what those say who have nothing yet.
    return { index: Math.max(1, index), instances, release: () => rows.release() }
  }

  function forgetLater(): void {
    cancelForget ??= host.wake(host.now() + KEPT_MS, () => {
      cancelForget = undefined
      for (const audiences of subjects.values()) for (const audience of audiences.values()) audience.forget()
    })
  }

  function audienceOf(key: string, can: Authorizer, sight: object): Audience {
    let audiences = subjects.get(key)
    if (audiences === undefined) {
      audiences = new Map()
      subjects.set(key, audiences)
      offCommit ??= store.onCommit(onCommit)
    }
    let audience = audiences.get(sight)
    if (audience === undefined) {
      audience = new Audience(can, store.applied)
      audiences.set(sight, audience)
    }
    return audience
  }

  function drop(key: string, sight: object): void {
    const audiences = subjects.get(key)!
    audiences.delete(sight)
    if (audiences.size === 0) subjects.delete(key)
    if (subjects.size > 0) return
    offCommit?.()
    offCommit = undefined
    cancelForget?.()
    cancelForget = undefined
  }

  return {
    follow(subject, { can, since }, follower, again) {
      const key = healthSubject(subject)
      let audience: Audience | undefined
      let left = false
      if (again) follower.show(eventFrame({ Index: 0, NewSnapshotToFollow: true }))
      const join = () => {
        audience = audienceOf(key, subject.peer ? rightsToImported(can) : can, sightOf(can))
        forgetLater()
        return audience.join(follower, () => view(subject), since)
      }
      if (turns.length === 0) begin(join())
      else
        inTurn(() => {
          if (!left) begin(join())
          return []
        })
      return () => {
        left = true
        audience?.leave(follower)
        if (audience?.empty) drop(key, sightOf(can))
      }
    },

    endAll(why) {
      life += 1
      for (const audiences of subjects.values()) for (const audience of audiences.values()) audience.end(why)
    },
  }
}

/** The same for all who may see the same: many tokens share a policy. */
function sightOf(can: Authorizer): object {
  return can.rules ?? can
}
