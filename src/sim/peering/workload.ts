/** Random writes to a cluster's catalog and mesh, over so few names that they collide all the time. */
import type { Random } from '../../base/random.ts'
import type { Store } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import {
  check,
  deleteEntry,
  deregister,
  instance,
  register,
  setCheck,
  setEntry,
  setExports,
  setRoots,
  sidecarOf,
  uuidOf,
} from './commands.ts'

/** Always exported and never changed, so the peer must never lose it. */
export const STABLE = 'stable'

const NODES = ['n1', 'n2', 'n3', 'n4']
const SERVICES = ['web', 'api', 'db', 'job']

/** @param roots certificates to rotate between */
export function randomWrite(random: Random, store: Store, peer: string, roots: readonly string[]): Command {
  const pick = <T>(values: readonly T[]): T => values[random.int(values.length)]!
  const chance = (share: number) => random.float() < share
  const name = () => (chance(0.92) ? pick(SERVICES) : pick(['Web', 'consul', 'web-sidecar-proxy']))
  const status = () => pick(['passing', 'passing', 'warning', 'critical'])
  const id = (service: string) => (chance(0.8) ? `${service}-${random.int(2)}` : pick(['shared', 'SHARED']))
  const node = () => {
    const n = random.int(NODES.length)
    // An ID of another node renames that one.
    const ID = chance(0.9) ? uuidOf(n) : pick(['', uuidOf(random.int(NODES.length + 2))])
    return {
      Node: NODES[n]!,
      ID,
      Address: `10.0.${chance(0.9) ? 0 : 1}.${n}`,
      Meta: chance(0.95) ? null : { rack: 'a' },
      ...(chance(0.1) && { Locality: { Region: 'r', Zone: 'z' } }),
    }
  }
  const registration = (service: Parameters<typeof instance>[1]) =>
    register(instance(node(), service, chance(0.8) ? status() : null))
  const existing = pick([
    ...store.read((txn) => [...txn.prefix('services', '')]).filter(({ Node }) => Node !== STABLE),
    undefined,
  ])
  const [Node, ServiceID] = [existing?.Node ?? 'n1', existing?.Service.ID ?? 'none']
  const [Service, Name] = [name(), pick(SERVICES)]
  const setOrDelete = (entry: Parameters<typeof setEntry>[0]) => (chance(0.55) ? setEntry(entry) : deleteEntry(entry))
  const some = () => [...SERVICES, 'consul', 'web-sidecar-proxy'].filter(() => chance(0.5))

  const makers: [weight: number, make: () => Command][] = [
    [8, () => registration({ Service, ID: id(Service), Port: 80 + random.int(2), Tags: chance(0.3) ? ['v2'] : null })],
    [1, () => registration({ Service, ID: id(Service), SocketPath: pick(['/a', '/b']) })],
    [1, () => registration({ Service, ID: id(Service), Connect: { Native: true } })],
    [2, () => registration(sidecarOf(Name, { ID: id(`${Name}-proxy`) }))],
    [
      2,
      () => registration({ Kind: 'mesh-gateway', Service: 'gateway', ID: id('gateway'), Port: 8443 + random.int(2) }),
    ],
    [6, () => setCheck(check(Node, `service:${ServiceID}`, status(), { ServiceID, Output: String(random.int(9)) }))],
    [2, () => setCheck(check(Node, 'disk', status()))],
    [1, () => setCheck(check(Node, 'moving', status(), { ServiceID: pick(['', ServiceID]) }))],
    [1, () => setCheck(check(Node, '_node_maintenance', 'critical'))],
    [3, () => deregister(Node, { CheckID: pick(['disk', 'moving', '_node_maintenance', `service:${ServiceID}`]) })],
    [6, () => deregister(Node, { ServiceID })],
    [1, () => deregister(pick(NODES))],
    [2, () => setExports({ [peer]: chance(0.4) ? ['*', ...some()] : [STABLE, ...some()], other: ['*'] })],
    [
      2,
      () =>
        setOrDelete({
          Kind: 'service-resolver',
          Name,
          Redirect: chance(0.6) ? null : { Service: pick([...SERVICES, 'consul']) },
        }),
    ],
    [1, () => setOrDelete({ Kind: 'service-defaults', Name, Protocol: pick(['http', 'tcp']) })],
    [1, () => setOrDelete({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: pick(['http', 'tcp']) } })],
    [1, () => setOrDelete({ Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: pick([Name, '*']) }] })],
    [1, () => setRoots(chance(0.5) ? roots : [pick(roots)], store)],
  ]
  return pick(makers.flatMap(([weight, make]) => Array<() => Command>(weight).fill(make)))()
}
