/** The flags that `containers sync` and `containers list` share, and the planner's settings that follow from them. */
import { readFileSync } from 'node:fs'
import { attempt } from '../../base/attempt.ts'
import type { ParsedFlags } from '../../base/go/flags.ts'
import { parseIp } from '../../base/net/ip.ts'
import { boolFlag, stringFlag } from '../../cli/flag-kinds.ts'
import { CLIENT_FLAGS } from '../../cli/http-flags.ts'
import { engineAt } from '../../host/http-client/engine-address.ts'
import type { Settings } from './core/plan.ts'
import type { Engine } from './engine.ts'

export const SYNC_FLAGS = [
  ...CLIENT_FLAGS,
  stringFlag(
    'engine',
    "Address of the API of Docker or Podman: unix://PATH or tcp://HOST:PORT. Defaults to DOCKER_HOST, CONTAINER_HOST, or the first usual socket that can be opened: that of Docker's current context, then Docker's, then Podman's.",
  ),
  stringFlag('address', "IP address at which published ports are reached. Defaults to that of the agent's node."),
  boolFlag('internal', 'Register the own addresses and ports of containers, instead of their published ports.'),
  stringFlag('network', 'Register the addresses on this network. Implies -internal.'),
  boolFlag('env', 'Read the SERVICE_ variables of containers too, if they have a known key.'),
  boolFlag('adopt', "Take over an instance, such as registrator's, that has the ID and name that a container gets."),
  stringFlag('hostname', "First part of the instances' IDs. Defaults to the name of the engine's host."),
  stringFlag(
    'owner',
    'Name with which the instances are marked. Each sync of one agent needs its own. Defaults to "docker" or "podman".',
  ),
] as const

export type SyncFlags = ParsedFlags<typeof SYNC_FLAGS>['values']
export type Identity = Awaited<ReturnType<Engine['identify']>>

/** @throws Error */
export function validateFlags({ address, hostname, owner }: SyncFlags, engine: string): void {
  engineAt(engine)
  if (address && parseIp(address) === undefined) throw new Error('-address must be an IP address')
  for (const [name, value] of Object.entries({ hostname, owner }))
    if (value && !/^\w[\w.-]{0,127}$/.test(value)) throw new Error(`-${name} may have only letters, digits and _.-`)
}

export const needsNodeAddress = ({ address }: SyncFlags): boolean => !address

/** A container has that of its host. */
export const readBootId = (): string =>
  attempt(() => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()) ?? ''

/** Before the engine has responded, it is not known which of the defaults applies. */
export const possibleOwners = ({ owner }: SyncFlags, identity: Identity | undefined): string[] =>
  owner ? [owner] : identity ? [identity.product] : ['docker', 'podman']

export function settingsOf(flags: SyncFlags, identity: Identity, nodeAddress: string): Settings {
  return {
    owner: flags.owner || identity.product,
    bootId: readBootId(),
    hostname: flags.hostname || identity.hostname,
    nodeAddress,
    hostAddress: flags.address || nodeAddress,
    internal: Boolean(flags.internal || flags.network),
    network: flags.network ?? '',
    readsEnvironment: flags.env ?? false,
    forwardsPorts: identity.forwardsPorts ?? false,
    adopts: flags.adopt ?? false,
  }
}
