/**
 * `replicate [remove]` declares the prefix `config/`, or removes the declaration.
 * `write DC|primary OPERATION...` writes there, as one transaction if there are several operations. `KEY` sets a key under
 * the prefix, `-KEY` deletes it, `-FOLDER/` deletes recursively, and `-/` empties the prefix.
 */
import { BOUNDS_MS } from '../../bounds.ts'
import type { Steps } from '../../steps/step.ts'
import type { Walk } from '../../walk.ts'
import { flagsOf, type Keys, OUTSIDE_KEY, PREFIX, textOf } from './copies.ts'
import type { Site } from './federation.ts'
import { scenes } from './scene.ts'
import { datacentersOf, declare } from './service-steps.ts'

const OPERATIONS = ['a', 'a', 'b', 'b', 'd/x', 'd/x', 'd/y', 'd/y', '-a', '-d/x', '-d/', '-/']

type Operation = { Verb: 'set'; Key: string; value: string } | { Verb: 'delete' | 'delete-tree'; Key: string }

export const COPY_STEPS: Steps = {
  replicate: {
    weight: 60,
    draw(sketch) {
      const count = sketch.taken.filter((name) => name === 'replicate').length
      const isDeclared = count % 2 === 1
      if (isDeclared && sketch.chance(0.93)) return undefined
      return isDeclared ? ['remove'] : []
    },
    take(walk, [remove]) {
      const replication = { id: walk.model.unique('declaration'), hasSource: true }
      return declare(walk, `${remove ? 'DELETE' : 'PUT'} /v1/kv-replication/${PREFIX}`, '', (data) => {
        data.replication = remove ? undefined : (data.replication ?? replication)
      })
    },
  },
  write: {
    weight: 50,
    optionsFrom: 2,
    draw(sketch) {
      const where = sketch.chance(0.7) ? 'primary' : sketch.pick(datacentersOf(sketch))
      // This is how an operator resolves a conflict.
      if (where !== 'primary' && sketch.chance(0.4)) return [where, '-/']
      return [where, ...Array.from({ length: sketch.pick([1, 1, 2, 3, 4]) }, () => sketch.pick(OPERATIONS))]
    },
    take: write,
  },
}

/** No value is a part of another. */
const newValue = ({ model }: Walk) => `${model.unique('setting')}.`

function parse(walk: Walk, word: string): Operation {
  if (!word.startsWith('-')) return { Verb: 'set', Key: PREFIX + word, value: newValue(walk) }
  return { Verb: word.endsWith('/') ? 'delete-tree' : 'delete', Key: PREFIX + word.replace(/^-\/?/, '') }
}

function applied(before: Keys, operations: Operation[]): Keys {
  const keys = new Map(before)
  for (const operation of operations) {
    if (operation.Verb === 'set') keys.set(operation.Key, operation.value)
    else if (operation.Verb === 'delete') keys.delete(operation.Key)
    else for (const key of keys.keys()) if (key.startsWith(operation.Key)) keys.delete(key)
  }
  return keys
}

function requestOf(operations: Operation[]): [request: string, content: object | string] {
  const [first] = operations as [Operation]
  if (operations.length > 1) {
    const valued = (each: Operation) => each.Verb === 'set' && { Value: btoa(each.value), Flags: flagsOf(each.value) }
    return ['PUT /v1/txn', operations.map((each) => ({ KV: { Verb: each.Verb, Key: each.Key, ...valued(each) } }))]
  }
  if (first.Verb === 'set') return [`PUT /v1/kv/${first.Key}?flags=${flagsOf(first.value)}`, first.value]
  return [`DELETE /v1/kv/${first.Key}${first.Verb === 'delete' ? '' : '?recurse'}`, '']
}

export async function write(walk: Walk, [name, ...words]: string[]): Promise<string | undefined> {
  const { federation, copies } = scenes.get(walk)!
  const site = federation.find(name)
  if (site === undefined) return 'there is no such datacenter'
  const obstacle = await federation.awaitCalm(site)
  if (obstacle !== undefined) return obstacle
  const insist = (operations: Operation[]) => walk.insist(federation.serverOf(site), ...requestOf(operations))
  const operations = words.map((word) => parse(walk, word))
  if (site === federation.primary) {
    const keys = applied(site.data.keys, operations)
    copies.release(site, site.data.keys, keys)
    await federation.write(
      site,
      (data) => Object.assign(data, { keys }),
      () => insist(operations),
    )
    copies.observe(site, keys)
    copies.at(site).writtenAt = walk.now
  } else await writeInSecondary(walk, site, operations)
  const outside = newValue(walk)
  await federation.write(
    site,
    (data) => Object.assign(data, { outside }),
    () => insist([{ Verb: 'set', Key: OUTSIDE_KEY, value: outside }]),
  )
  walk.deadlines.allow(BOUNDS_MS.firstCopy)
  return undefined
}

/** It is either refused with the primary's name, or acknowledged, and the judges then hold the site to it. */
async function writeInSecondary(walk: Walk, site: Site, operations: Operation[]): Promise<void> {
  const { federation, copies } = scenes.get(walk)!
  const copy = copies.at(site)
  const startedAt = walk.now
  copy.writtenAt = Number.POSITIVE_INFINITY
  const before = await copies.read(site)
  copies.observe(site, before)
  const [request, content] = requestOf(operations)
  const { status, body } = await walk.send(federation.serverOf(site), request, content)
  const fail = (why: string) => walk.fail('secondary-write', `${request} in ${site.name} gets ${status} ${body}${why}`)
  if (status === 200) {
    const after = applied(before, operations)
    if (copy.follows !== undefined && textOf(after) !== textOf(before)) fail(', although it changes a copy')
    for (const operation of operations) if (operation.Verb === 'set') copy.accepted.add(operation.value)
    copies.release(site, before, after)
    copies.observe(site, after)
    copy.ownStates.set(textOf(after), true)
  } else {
    walk.note(`  refused: ${body}`)
    if (!copy.isDeclared.since(startedAt).includes(true)) fail(', although nothing is declared')
    if (!String(body).includes(federation.primary.name)) fail(', which does not name the primary')
  }
  copy.writtenAt = walk.now
}
