/** Every agent reads the acknowledged keys, both from the leader and from its own server. */
import type { Judge } from '../walk.ts'
import { difference } from './difference.ts'

export const judgeKeys: Judge = async (walk) => {
  const expected = [...walk.model.stored.keys].map(([key, [value]]) => `${key}=${value}`)
  for (const agent of walk.model.reachable('server', 'client'))
    for (const mode of ['consistent', 'stale']) {
      const entries = await walk.list<{ Key: string; Value: string }>(agent, `/v1/kv/walk/?recurse&${mode}`)
      const shown = entries.map(({ Key, Value }) => `${Key}=${atob(Value)}`)
      const complaint = difference(`the keys of a ${mode} read at ${agent.id}`, shown, expected)
      if (complaint !== undefined) return complaint
    }
  return undefined
}
