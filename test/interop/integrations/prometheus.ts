/** Prometheus finds its targets with `consul_sd_configs`. */
import { freePort } from '../../support/envoy.ts'
import { installed, needs } from '../../support/programs.ts'
import { call, configure, type Integration, startProcess } from './program.ts'

const BINARY = installed('prometheus-consul', 'bin/prometheus')

interface Targets {
  data: { activeTargets: { scrapeUrl: string }[] }
}

export const prometheus: Integration = {
  name: 'Prometheus',
  skip: BINARY === undefined && needs('prometheus-consul'),
  async start(datacenter) {
    const folder = await configure(datacenter, 'Prometheus')
    const port = await freePort()
    return {
      ...startProcess(folder, BINARY!, [
        '--config.file=prometheus.yml',
        '--storage.tsdb.path=data',
        `--web.listen-address=127.0.0.1:${port}`,
      ]),
      async instances() {
        const { data }: Targets = JSON.parse(await call(port, 'GET', '/api/v1/targets?state=active'))
        return data.activeTargets.map(({ scrapeUrl }) => Number(new URL(scrapeUrl).port))
      },
    }
  },
}
