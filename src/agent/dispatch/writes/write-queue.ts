/**
 * The queues of serialized writes (`Write.serialized`), which run one at a time so that none reads what another is
 * about to change. A queue passes only one write per commit, so each domain has its own. A write that concerns only one
 * subject ends its turn once it is proposed, and so is pipelined with those of other subjects.
 */
import type { WriteDomain } from '../../../core/methods/table.ts'
import { Admission, type Claim } from '../../../host/admission.ts'
import { type OverloadHost, watchQueue } from '../gate/overload.ts'

/** @param subjectOf called in the write's turn; undefined if the write may concern anything */
type Serialize = <T>(
  run: (onProposed?: () => void) => Promise<T>,
  claim?: Claim,
  subjectOf?: () => string | undefined,
) => Promise<T>

export type WriteQueues = Record<WriteDomain, Serialize>

export function makeWriteQueues(host: OverloadHost): WriteQueues {
  const all: Admission[] = []
  watchQueue(host, 'serialized_writes', {
    get waiting() {
      return all.reduce((sum, { waiting }) => sum + waiting, 0)
    },
  })
  function addQueue(): Serialize {
    const turns = new Admission(host, { slots: 1 })
    all.push(turns)
    return serializeBy(turns)
  }
  return {
    mesh: addQueue(),
    peering: addQueue(),
    featureGates: addQueue(),
    kvRetention: addQueue(),
    declarations: addQueue(),
  }
}

function serializeBy(turns: Admission): Serialize {
  /** The unfinished writes that have a subject. The promises never reject. */
  const pipelined = new Map<string, Promise<unknown>>()
  return async (run, claim, subjectOf) => {
    const leave = turns.tryEnter() ?? (await turns.wait({ ...claim, weight: 1 }))
    try {
      const subject = subjectOf?.()
      if (subject === undefined) {
        if (pipelined.size > 0) await Promise.all(pipelined.values())
        return await run()
      }
      if (pipelined.has(subject)) await pipelined.get(subject)
      const done = run(leave)
      const forget = () => pipelined.delete(subject)
      pipelined.set(subject, done.then(forget, forget))
      return await done
    } finally {
      leave()
    }
  }
}
