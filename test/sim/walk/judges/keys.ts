/** Every agent reads the acknowledged keys, both from the leader and from its own server. */
import { ignoreUnanswered } from '../operator.ts'
import type { Judge, Walk } from '../walk.ts'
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

/** Records the last acknowledged value of each key, also if a step has excused its loss. */
export function recordKeys(walk: Walk): void {
  const { acknowledged } = walk.model
  walk.repeat(4000, async () => {
    if (acknowledged.size === 0) return
    const before = [...acknowledged]
    const entries = await walk
      .list<{ Key: string; Value: string }>(walk.server, '/v1/kv/walk/?recurse')
      .catch(ignoreUnanswered)
    for (const [key, value] of entries === undefined ? [] : before) {
      const isShown = entries!.some(({ Key, Value }) => Key === key && atob(Value) === value)
      if (acknowledged.get(key) === value)
        walk.presence.observe(`the key ${key}`, 'the leader', { isHealthy: true, isShown })
    }
  })
}
