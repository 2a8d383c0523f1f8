/** The demo's sample services: small HTTP servers in this process, which the agents register and check. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { Disposables } from '../../../base/disposables.ts'
import { LOOPBACK, type PortPicker } from './ports.ts'

/** How long an instance fails its check after a request for /fail. */
export const FAILURE_MS = 20_000

/** With two datacenters, each has one instance of this service, and its name fails over. */
export const FAILOVER_SERVICE = 'payments'
/** With two datacenters, the second has a copy of these keys. */
export const REPLICATED_PREFIX = 'config/'

const INSTANCES: readonly Omit<Sample, 'port'>[] = [
  { name: 'shop', id: 'shop-1' },
  { name: 'shop', id: 'shop-2' },
  { name: FAILOVER_SERVICE, id: 'payments-1' },
  { name: FAILOVER_SERVICE, id: 'payments-2', isRemote: true },
  { name: 'search', id: 'search-1' },
]

export const SAMPLE_NAMES = [...new Set(INSTANCES.map(({ name }) => name))]

export interface Sample {
  name: string
  id: string
  port: number
  /** Whether it is in the second datacenter. */
  isRemote?: boolean
}

export async function startSamples(
  ports: PortPicker,
  isFederated: boolean,
  disposables: Disposables,
): Promise<Sample[]> {
  const samples: Sample[] = []
  for (const instance of INSTANCES.filter(({ isRemote }) => isFederated || !isRemote)) {
    const sample = { ...instance, port: await ports.pick() }
    await serve(sample, disposables)
    samples.push(sample)
  }
  return samples
}

async function serve({ id, port }: Sample, disposables: Disposables): Promise<void> {
  let failsUntil = 0
  const server = createServer(({ method, url }, response) => {
    if (method === 'PUT' && url === '/fail') {
      failsUntil = performance.now() + FAILURE_MS
      response.end(`${id} fails its health check for ${FAILURE_MS / 1000} s\n`)
    } else if (performance.now() < failsUntil) response.writeHead(503).end(`${id} is failing on purpose\n`)
    else response.end(`Hello from ${id}\n`)
  })
  await once(server.listen(port, LOOPBACK), 'listening')
  disposables.defer(() => server.close().closeAllConnections())
}

/** A configuration file for an agent. @param token may register all of the samples */
export function serviceDefinitions(samples: readonly Sample[], token: string): string {
  const definition = ({ name, id, port }: Sample) => `services {
  name  = "${name}"
  id    = "${id}"
  port  = ${port}
  token = "${token}"
  check {
    http     = "http://${LOOPBACK}:${port}/health"
    interval = "2s"
  }
}
`
  return samples.map(definition).join('\n')
}
