/** The application in `spring/`, with one release of Spring Cloud Consul. */
import { execFile } from 'node:child_process'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { freePort } from '../../support/envoy.ts'
import { blocksOf, sectionOf } from '../../support/pages.ts'
import { installed, needs } from '../../support/programs.ts'
import { type Consumer, call, configure, GUIDE, type Integration, startProcess } from './program.ts'

const HEADING = 'Spring Cloud Consul'
/** These save CPU time in a short run. */
const JVM_FLAGS = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData', '-Xmx256m']
const SETTINGS = [
  'discovery.ip-address=127.0.0.1',
  'discovery.heartbeat.ttl=3s',
  'discovery.health-check-interval=1s',
  // Longer than a test waits, so that only a wake-up delivers a change.
  'config.watch.wait-time=500',
]

export interface Shop extends Consumer {
  readonly port: number
  setReady(ready: boolean): Promise<unknown>
}

const inFull = (setting: string) =>
  /^(spring|management)\./.test(setting) ? setting : `spring.cloud.consul.${setting}`

/** @param settings further properties as `NAME=VALUE`, in full or below `spring.cloud.consul` */
export function spring(release: string, settings: string[] = []): Integration<Shop> {
  const classes = installed('spring', release)
  // Spring would join the values of a repeated name.
  const byName = new Map([...SETTINGS, ...settings].map(inFull).map((setting) => [setting.split('=')[0], setting]))
  return {
    name: `${HEADING} ${release}`,
    skip: classes === undefined && needs('spring'),
    greetingKey: 'config/shop/greeting',
    async start(datacenter) {
      const folder = await configure(datacenter, HEADING)
      const createKeyStore = blocksOf(sectionOf(GUIDE, HEADING)).find(({ language }) => language === 'sh')!.text
      await promisify(execFile)('sh', ['-c', createKeyStore], { cwd: folder })
      const port = await freePort()
      const args = [
        ...JVM_FLAGS,
        `-Djava.io.tmpdir=${folder}`,
        '-cp',
        [classes, join(classes!, '*')].join(delimiter),
        'shop.Shop',
        '--server.address=127.0.0.1',
        `--server.port=${port}`,
        '--management.endpoint.health.probes.enabled=true',
        // Otherwise it looks up the names of the machine's addresses.
        '--spring.cloud.inetutils.preferred-networks=127.0.0.1',
        ...[...byName.values()].map((setting) => `--${setting}`),
      ]
      return {
        ...startProcess(folder, 'java', args),
        port,
        instances: async () => JSON.parse(await call(port, 'GET', '/instances/web')),
        greeting: () => call(port, 'GET', '/greeting'),
        setReady: (ready) => call(port, 'PUT', `/readiness/${ready ? 'ACCEPTING' : 'REFUSING'}_TRAFFIC`),
      }
    },
  }
}
