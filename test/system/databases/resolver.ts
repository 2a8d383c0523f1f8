/**
 * A program that keeps looking up the names in its arguments at the local agent, and prints a `Sighting` whenever an
 * answer changes.
 */
import { Resolver } from 'node:dns/promises'
import { setTimeout as sleep } from 'node:timers/promises'

export interface Sighting {
  at: number
  name: string
  /** Sorted. Empty if the name does not exist. Absent after any other error, or a timeout. */
  addresses?: string[]
}

const PAUSE_MS = 200
const resolver = new Resolver({ timeout: 10_000, tries: 1 })
resolver.setServers(['127.0.0.1:8600'])

async function watch(name: string): Promise<never> {
  for (let previous: string | undefined; ; await sleep(PAUSE_MS)) {
    const addresses = await resolver.resolve4(`${name}.service.consul`).then(
      (found) => found.sort(),
      ({ code }) => (code === 'ENOTFOUND' || code === 'ENODATA' ? [] : undefined),
    )
    if (String(addresses) !== previous) console.log(JSON.stringify({ at: Date.now(), name, addresses }))
    previous = String(addresses)
  }
}

await Promise.all(process.argv.slice(2).map(watch))
