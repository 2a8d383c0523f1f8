/** Records what the DNS of some machines answers over time. */
import { join } from 'node:path'
import { Launched } from '../../support/launch.ts'
import type { Machines } from '../docs/machines.ts'
import type { Sighting } from './resolver.ts'

/** A time in which one agent kept giving the same answer. */
export interface Span {
  node: string
  name: string
  addresses: string[]
  from: number
  ms: number
}

export const describe = ({ node, name, addresses, ms }: Span) => `${name} at ${node}: [${addresses}] for ${ms} ms`

export class Answers {
  readonly #resolvers = new Map<string, Launched>()

  /** @param names without `.service.consul` */
  constructor(machines: Machines, nodes: string[], names: string[]) {
    for (const node of nodes) {
      const [command, ...args] = machines.on(node)
      const program = [process.execPath, join(import.meta.dirname, 'resolver.ts')]
      this.#resolvers.set(node, new Launched(command, [...args, ...program, ...names]))
    }
  }

  /** The addresses that the agent gives now, separated by commas. */
  current(node: string, name: string): string | undefined {
    return this.#sightings(node, name).at(-1)?.addresses?.join()
  }

  /** The answers from `since` until now. Times without an answer are omitted. */
  spans(nodes: string[], names: string[], since: number): Span[] {
    const spansOf = (node: string, name: string) =>
      this.#sightings(node, name).flatMap(({ at, addresses }, n, all) => {
        const [from, to] = [Math.max(at, since), all[n + 1]?.at ?? Date.now()]
        return addresses === undefined || to < since ? [] : { node, name, addresses, from, ms: to - from }
      })
    return nodes.flatMap((node) => names.flatMap((name) => spansOf(node, name)))
  }

  #sightings(node: string, name: string): Sighting[] {
    const lines =
      this.#resolvers
        .get(node)!
        .output()
        .match(/^\{.*\}$/gm) ?? []
    return lines.map((line): Sighting => JSON.parse(line)).filter((sighting) => sighting.name === name)
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#resolvers.values()].map((resolver) => resolver.kill()))
  }
}
