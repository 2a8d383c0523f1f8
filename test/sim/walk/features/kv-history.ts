/** Every server has each acknowledged value of a key exactly once, in order. */
import type { Feature } from './feature.ts'

export const KV_HISTORY: Feature = {
  chance: 0.3,
  begin(walk) {
    const retain = () => walk.insist(walk.server, 'PUT /v1/kv-retention/walk/?versions=100&age=720h')
    walk.afterWipe.push(retain)
    return retain()
  },
  judges: {
    async 'kv-history'(walk) {
      for (const agent of walk.model.reachable('server'))
        for (const [key, values] of walk.model.stored.keys) {
          const versions = await walk.list<{ Value: string }>(agent, `/v1/kv/${key}?history&stale`)
          const shown = versions.map(({ Value }) => atob(Value))
          if (String(shown) !== String(values))
            return `${agent.id} has the history [${shown}] of ${key}, not [${values}]`
        }
      return undefined
    },
  },
}
