/** Service discovery: keeps the healthy instances of a service in memory, current by blocking queries. */
import { type CheckServiceNode, type Consul, follow, type ReadOptions } from 'proconsul/api'
import { pause } from './signals.ts'

/** @returns a function that picks the `host:port` of a random healthy instance; undefined while there is none */
export function discover(
  consul: Consul,
  service: string,
  shutdown: AbortSignal,
  log: (message: string) => void,
): () => string | undefined {
  let addresses: string[] = []
  // Stale reads keep working while the cluster has no leader.
  const read = (options: ReadOptions) => consul.health.service(service, { ...options, passing: true, stale: true })

  async function track(): Promise<void> {
    while (!shutdown.aborted) {
      try {
        for await (const { value } of follow(read, { signal: shutdown })) {
          const found = value.map(addressOf).sort()
          if (String(found) !== String(addresses)) log(`${service} is at ${found.join(', ') || 'no address'}`)
          addresses = found
        }
      } catch (error) {
        // Keep the last result: the instances are probably still there.
        if (!shutdown.aborted) log(`cannot look up ${service}: ${error}`)
        await pause(1000, shutdown)
      }
    }
  }

  void track()
  return () => addresses[Math.floor(Math.random() * addresses.length)]
}

/** A service without an address of its own has that of its node. */
function addressOf({ Node, Service }: CheckServiceNode): string {
  const host = Service.Address || Node.Address
  return `${host.includes(':') ? `[${host}]` : host}:${Service.Port}`
}
