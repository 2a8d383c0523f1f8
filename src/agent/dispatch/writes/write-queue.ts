/**
 * The queue of serialized writes (`Write.serialized`), which run one at a time so that none reads what another is about
 * to change. A write that concerns only one subject ends its turn once it is proposed, and so is pipelined with those of
 * other subjects.
 */
import { Admission, type Claim } from '../../../host/admission.ts'
import { type OverloadHost, watchQueue } from '../gate/overload.ts'

/** @param subjectOf called in the write's turn; undefined if the write may concern anything */
export type Serialize = <T>(
  run: (onProposed?: () => void) => Promise<T>,
  claim?: Claim,
  subjectOf?: () => string | undefined,
) => Promise<T>

export function writeQueue(host: OverloadHost): Serialize {
  const turns = watchQueue(host, 'serialized_writes', new Admission(host, { slots: 1 }))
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
