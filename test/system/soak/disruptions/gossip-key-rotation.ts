/** Installs a new gossip key, makes it the primary one, and removes the others. */
import { randomBytes } from 'node:crypto'
import type { Disruption } from '../soak.ts'

const PATH = '/v1/operator/keyring'

export const disruption: Disruption = {
  async run({ datacenter }) {
    const server = datacenter.servers[0]!
    // An agent on a busy machine can miss a keyring query's deadline; operators then repeat the command.
    const change = (method: string, Key: string) =>
      datacenter.until(`${method} ${PATH} succeeds`, () =>
        datacenter.call(server, method, PATH, { Key }).then(() => true),
      )
    const key = randomBytes(32).toString('base64')
    await change('POST', key)
    await change('PUT', key)
    await datacenter.until('only the new key is installed', async () => {
      const rings = await datacenter.call<{ Keys: Record<string, number> }[]>(server, 'GET', PATH)
      const others = new Set(rings.flatMap(({ Keys }) => Object.keys(Keys)).filter((each) => each !== key))
      for (const other of others) await change('DELETE', other)
      return others.size === 0
    })
  },
}
