/** Traefik routes requests by a service's tags, through a middleware that it reads from KV. */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort, http } from '../../support/envoy.ts'
import { installed, needs } from '../../support/programs.ts'
import { configure, type Integration, startProcess } from './program.ts'

const BINARY = installed('traefik', 'bin/traefik')
/** Enough for round robin to reach every instance. */
const REQUESTS = 6

export const TRAEFIK_TAGS = [
  'traefik.enable=true',
  'traefik.http.routers.web.rule=PathPrefix(`/`)',
  'traefik.http.routers.web.middlewares=greet@consul',
]

export const traefik: Integration = {
  name: 'Traefik',
  skip: BINARY === undefined && needs('traefik'),
  greetingKey: 'traefik/http/middlewares/greet/headers/customRequestHeaders/Greeting',
  async start(datacenter) {
    const folder = await configure(datacenter, 'Traefik')
    const port = await freePort()
    const settings = [
      `entryPoints: { web: { address: "127.0.0.1:${port}" } }`,
      'global: { checkNewVersion: false, sendAnonymousUsage: false }',
      'log: { level: INFO, noColor: true }',
    ]
    appendFileSync(join(folder, 'traefik.yml'), settings.join('\n'))
    async function route() {
      const { status, body, echo } = await http(port)
      if (echo === undefined) throw new Error(`no instance responded: ${status} ${body}`)
      return echo
    }
    return {
      ...startProcess(folder, BINARY!, ['--configFile=traefik.yml']),
      async instances() {
        const reached = new Set<number>()
        for (let count = 0; count < REQUESTS; count++) reached.add(Number((await route()).name))
        return [...reached]
      },
      greeting: async () => (await route()).headers.greeting?.toString(),
    }
  },
}
