/**
 * `database CLIENT CUT WORD...` deploys a database on that agent, lets events happen to it, and removes it again.
 * Meanwhile the agent cannot sync, though gossip connects it: CUT `links` cuts it from the servers, `port` from their
 * RPC port, and `all` does that to every client agent. With `none`, the network works.
 *
 * A WORD is an event of events.ts, or an option:
 *
 * | subject | options | by default |
 * |---|---|---|
 * | registration | `in-file` | the agent's API |
 * | its check | `ttl`; `alias` of a local service | HTTP |
 * | a node check in the agent's file | `node-check` | none |
 * | its role | `as-replica` starts without; `strict`, `conditional` | the tag `primary` |
 * | `enable_tag_override` | `override`; `tool` or `txn-tool` also tags through the catalog, perhaps `without-flag` | off |
 * | its token | `registration-token` of the agent, `narrow-token` | its own |
 * | the agent's token | `no-agent-token`, `narrow-agent-token` | that of its node |
 * | a node check that no token may register | `no-check-token`, `narrow-check-token`, `deleted-check-token` | none |
 *
 * The last three need the feature `tokens`.
 */
import { BOUNDS_MS } from '../../bounds.ts'
import type { Agent } from '../../model.ts'
import { findAgent } from '../../operator.ts'
import { settle, waitUntil } from '../../settling.ts'
import type { Sketch } from '../../sketch.ts'
import type { Walk } from '../../walk.ts'
import type { Feature } from '../feature.ts'
import { STRICT_TAG } from './deployment.ts'
import { EVENTS } from './events.ts'
import { SERVICE } from './readers.ts'
import { EVENT_MS, Scenario } from './scenario.ts'

const RPC_PORT = 8300
const EVENTS_PER_STEP = 4
/** The last needs a cluster that has both kinds of server. */
const OURS_ONLY = ['strict', 'conditional', 'restart', 'consul-leads']

export const DATABASE: Feature = {
  chance: 0.5,
  isPortable: true,
  prepare({ settings }) {
    const proconsul = { instance_selection: { [SERVICE]: { strict_tags: [STRICT_TAG] } } }
    settings.push(({ version }) => (version === 'current' ? { proconsul } : {}))
  },
  steps: { database: { weight: 16, optionsFrom: 2, portable, draw, take } },
}

function portable(args: string[]): string[] {
  return args.filter((word) => !OURS_ONLY.includes(word))
}

function draw(sketch: Sketch): string[] | undefined {
  const { clients, features } = sketch
  if (sketch.isPartitioned || clients.length === 0) return undefined
  if (sketch.isShort && sketch.taken.includes('database')) return undefined
  const hasTokens = features.includes('tokens')
  // Each list is one choice, in which "" stands for the default.
  const choices = [
    ['', '', 'in-file'],
    ['', '', 'ttl', 'alias'],
    ['', 'as-replica'],
    ['', '', 'override', 'strict', 'conditional', 'tool', 'txn-tool'],
    ['', '', 'node-check', ...(hasTokens ? ['no-check-token', 'narrow-check-token', 'deleted-check-token'] : [])],
    hasTokens ? ['', '', '', '', '', 'registration-token', 'registration-token', 'narrow-token'] : [''],
    hasTokens ? ['', '', 'no-agent-token', 'narrow-agent-token'] : [''],
  ]
  const options = choices.map((words) => sketch.pick(words)).filter(Boolean)
  const has = (part: string) => options.some((word) => word.includes(part))
  if (has('tool') && sketch.chance(0.7)) options.push('without-flag')
  const changeOfRole = has('as-replica') ? 'promote' : 'demote'
  // An option matters only with certain events, so those are drawn more often.
  const related = [
    ...['fail', 'upgrade', changeOfRole],
    ...(has('tool') ? [changeOfRole, changeOfRole, 'sync', 'sync'] : []),
    ...(has('check') ? ['node-fails', 'node-fails', 'node-fails'] : []),
  ]
  const any = [
    ...['fail', 'recover', 'recover', 'demote', 'promote', 'maintenance', 'deregister', 'sync'],
    ...['restart', 'reboot', 'elect', 'consul-leads'],
    ...(has('check') ? ['node-recovers'] : []),
    ...(hasTokens ? ['revoke', 'revoke', 'revoke-agent'] : []),
  ]
  const events = Array.from({ length: EVENTS_PER_STEP }, (_, at) => sketch.pick(at % 2 === 0 ? related : any))
  if (sketch.chance(0.3)) events.push('consul-leads')
  const cut = sketch.pick(['none', 'port', 'port', ...(clients.length > 1 ? ['links', 'all'] : [])])
  return [sketch.pick(clients), cut, ...options, ...events]
}

async function take(walk: Walk, [id, cut, ...words]: string[]): Promise<string | undefined> {
  const { model, deadlines, driver } = walk
  const agent = await findAgent(walk, id)
  if (agent?.role !== 'client' || !agent.isReachable || model.isPartitioned) return 'it cannot be reached'
  if (agent.isInMaintenance) return 'it is in maintenance'
  if (agent.version !== 'current' && words.includes('conditional')) return 'its version has no conditional tags'
  const clients = model.reachable('client')
  if (cut === 'links' && clients.length < 2) return 'no agent would carry its gossip'
  const cutOff = cut === 'none' ? [] : cut === 'all' ? clients : [agent]
  const others = [...clients, ...model.reachable('server')].filter((each) => each !== agent && !cutOff.includes(each))
  const observer = others.find(({ isInMaintenance }) => !isInMaintenance)
  if (observer === undefined) return 'all other agents are in maintenance'
  await waitUntil(walk, deadlines.settledAt)
  await settle(walk)

  const scenario = new Scenario(walk, agent, observer, words)
  await scenario.begin()
  const heal = cutFromServers(walk, cutOff, cut === 'links' ? undefined : RPC_PORT)
  // A machine that reboots behind such a cut reaches none of its join addresses.
  for (const word of words) if (word !== 'reboot' || cut !== 'links') await happen(scenario, word)
  if (cutOff.length > 0) await scenario.changed(heal())
  await happen(scenario, 'node-recovers')
  if (scenario.deployment.isInMaintenance) await happen(scenario, 'maintenance')
  await happen(scenario, 'recover')
  driver.ignoreReports?.(false)
  await scenario.end()
  return undefined
}

async function happen(scenario: Scenario, word: string): Promise<void> {
  const { walk } = scenario
  if (!Object.hasOwn(EVENTS, word)) return
  const since = walk.now
  walk.note(`  ${word}`)
  walk.presence.milestone(word)
  if (await EVENTS[word]!(scenario)) await scenario.changed(EVENT_MS, since)
}

/** @returns the function that heals the cut, and returns the time that the agents then have to sync */
function cutFromServers(walk: Walk, agents: Agent[], port: number | undefined): () => number {
  const { model, deadlines, driver } = walk
  const cut = { since: walk.now, until: Number.POSITIVE_INFINITY, isPartial: true }
  const addressesOf = (some: Agent[]) => some.map(({ address }) => address)
  // That excuses the answers of these agents. Their sessions must stay.
  for (const agent of agents) agent.cut = cut
  if (agents.length > 0) driver.cutPartially(addressesOf(agents), addressesOf(model.reachable('server')), port)
  return () => {
    walk.note('  heal')
    walk.presence.milestone('heal')
    driver.partition([])
    cut.until = deadlines.allow(BOUNDS_MS.rejoin)
    for (const agent of agents) agent.readyAt = cut.until
    return BOUNDS_MS.rejoin
  }
}
