/**
 * Finds a way to replicate config entries that are refused in any order. The services of a splitter, for example, must
 * share a protocol, so neither can change first. In the primary the splitter was deleted meanwhile, but a secondary may
 * see only the outcome, and must then repeat that step.
 */
import type { Command } from '../../model/command.ts'
import type { ConfigEntry } from '../../model/config-entries/config-entry.ts'
import { memoryRows } from '../store/engine/memory.ts'
import { CHAIN_KINDS, relatedServices } from '../store/mesh/chain-entries.ts'
import { putConfigEntry } from '../store/mesh/config-entry.ts'
import { makeStore } from '../store/store.ts'

type EntryCommand = Extract<Command, { type: 'ConfigEntry' }>

const isChainEntry = ({ Kind }: ConfigEntry) => CHAIN_KINDS.some((kind) => kind === Kind)

/** The entries to rewrite, from the least disruptive choice on. Never intentions, whose absence could allow traffic. */
const CHOICES: readonly ((entry: ConfigEntry) => boolean)[] = [
  (entry) => isChainEntry(entry) && relatedServices(entry).some((service) => service !== entry.Name),
  isChainEntry,
  (entry) => isChainEntry(entry) || entry.Kind === 'ingress-gateway',
]

/**
 * Returns commands that delete the entries in the way, make the refused changes and write those entries again. They
 * have all succeeded on a copy of `own`, so that nothing is deleted in vain. Undefined if there are no such commands.
 */
export function orderWithRewrites(
  own: readonly ConfigEntry[],
  refused: readonly Command[],
  Datacenter: string,
): Command[] | undefined {
  const pending = refused.filter((command) => command.type === 'ConfigEntry')
  const names = new Set(pending.map(({ body }) => body.Entry.Name))
  const related = own.filter((entry) => [entry.Name, ...relatedServices(entry)].some((name) => names.has(name)))
  const command = (Op: 'delete' | 'upsert', Entry: ConfigEntry): EntryCommand => ({
    type: 'ConfigEntry',
    body: { Datacenter, Op, Entry },
  })
  let tried = 0
  for (const choice of CHOICES) {
    const rewritten = related.filter(choice)
    if (rewritten.length === tried) continue
    tried = rewritten.length
    const again = new Map(rewritten.map((entry) => [keyOf(entry), command('upsert', entry)]))
    const changes: EntryCommand[] = []
    for (const each of pending) {
      if (again.has(keyOf(each.body.Entry))) again.set(keyOf(each.body.Entry), each)
      else changes.push(each)
    }
    const order = dryRun(own, [rewritten.map((entry) => command('delete', entry)), [...changes, ...again.values()]])
    if (order !== undefined) return order
  }
  return undefined
}

/** Returns the commands in an order in which they succeed, one phase after the other. */
function dryRun(own: readonly ConfigEntry[], phases: readonly Command[][]): Command[] | undefined {
  const copy = makeStore(memoryRows())
  copy.restore(1, (txn) => {
    for (const entry of own) putConfigEntry(txn, 1, entry)
  })
  const order: Command[] = []
  for (let remaining of phases) {
    while (remaining.length > 0) {
      const refused: Command[] = []
      for (const command of remaining) {
        if (copy.apply(copy.applied + 1, command).result.kind === 'failed') refused.push(command)
        else order.push(command)
      }
      if (refused.length === remaining.length) return undefined
      remaining = refused
    }
  }
  return order
}

function keyOf({ Kind, Name }: ConfigEntry): string {
  return `${Kind}/${Name}`
}
