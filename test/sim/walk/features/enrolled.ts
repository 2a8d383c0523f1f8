/** A cluster from `consul cluster init` and `join`, with TLS and a token for each node. It needs real processes. */
import { RECOVERY_TOKEN } from '../driver.ts'
import { findAgent } from '../operator.ts'
import type { Feature } from './feature.ts'

export const ENROLLED: Feature = {
  chance: 0,
  excludes: ['acl', 'dc2', 'neighbour'],
  prepare(walk) {
    const acl = { tokens: { agent_recovery: RECOVERY_TOKEN } }
    walk.settings.push(() => ({ bootstrap_expect: undefined, retry_join: undefined, acl }))
    walk.enrollmentOf =
      ({ role }) =>
      async () => {
        const { server } = walk
        if (server === undefined) return undefined
        // An earlier snapshot lacks this machine's credential.
        walk.model.saved = undefined
        const body = await walk.insist(server, 'PUT /v1/operator/enrollment/token', { Role: role })
        return { server: server.address, token: JSON.parse(String(body)).Token }
      }
  },
  async obstacle(walk, [step, id, ...options]) {
    if (step === 'replace-servers') return 'enrolled servers are recovered from a backup of their files'
    if (options.includes('new-name') && !options.includes('empty')) return 'a new name enrolls with an empty directory'
    const isStart = step === 'start' || step === 'upgrade'
    return isStart && (await findAgent(walk, id))?.isCutOff ? 'it needs the servers for its certificate' : undefined
  },
}
