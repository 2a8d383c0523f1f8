/** Attributes failing checks to services and nodes, and finds since when each has been failing. */
import type { HealthCheck, TimedCheck, UiService } from '../index.ts'

/** Servers that keep no health history give no time. */
export type FailingCheck = Omit<TimedCheck<string>, 'Time' | 'Exact'> & Partial<Onset>

export interface Onset {
  Time: string
  /** If false, it began at that time or earlier. */
  Exact: boolean
}

const keyOf = (peer: string | undefined, name: string) => `${peer ?? ''}\0${name.toLowerCase()}`

export function untimed(check: HealthCheck): FailingCheck {
  return { ...check, PeerName: check.PeerName ?? '' }
}

export class Failures {
  readonly checks: readonly FailingCheck[]
  readonly #isWhole: boolean
  readonly #byNode: Map<string, FailingCheck[]>
  readonly #byService: Map<string, FailingCheck[]>

  /** @param isWhole whether these are all failing checks, and not only the first of a longer list */
  constructor(checks: readonly FailingCheck[], isWhole = true) {
    this.checks = checks
    this.#isWhole = isWhole
    this.#byNode = grouped(checks, ({ PeerName, Node }) => keyOf(PeerName, Node))
    this.#byService = grouped(checks, ({ PeerName, ServiceName }) => keyOf(PeerName, ServiceName))
  }

  /** The node's own checks and those of its services. */
  onNode(name: string, peer: string | undefined): readonly FailingCheck[] {
    return this.#byNode.get(keyOf(peer, name)) ?? []
  }

  /** Each node's own checks, for the nodes that have a failing one. */
  nodes(): FailingCheck[][] {
    return [...this.#byNode.values()].map(ofNodeItself).filter((checks) => checks.length > 0)
  }

  /** The checks of a service and its proxies, followed by those of their nodes. */
  ofService(service: UiService, proxies: readonly UiService[] = []): FailingCheck[] {
    const all = [service, ...proxies]
    const nodes = new Set(all.flatMap(({ Nodes }) => Nodes ?? []))
    return [
      ...all.flatMap(({ PeerName, Name }) => this.#byService.get(keyOf(PeerName, Name)) ?? []),
      ...[...nodes].flatMap((node) => ofNodeItself(this.onNode(node, service.PeerName))),
    ]
  }

  /** The failing counterparts of checks from another read. The two may differ for a moment. */
  matching(checks: readonly Pick<HealthCheck, 'Node' | 'PeerName' | 'CheckID' | 'Status'>[]): FailingCheck[] {
    return checks.flatMap(({ Node, PeerName, CheckID, Status }) =>
      Status === 'passing'
        ? []
        : this.onNode(Node, PeerName).filter((each) => each.CheckID === CheckID && each.Status === Status),
    )
  }

  /** When the first of the checks with the worst status got it; undefined if that is unknown. */
  onset(checks: readonly FailingCheck[]): Onset | undefined {
    const critical = checks.filter(({ Status }) => Status === 'critical')
    const worst = critical.length > 0 ? critical : checks
    const [Time] = worst.flatMap(({ Time }) => Time ?? []).sort()
    return Time === undefined ? undefined : { Time, Exact: this.#isWhole && worst.every(({ Exact }) => Exact) }
  }
}

/** @returns a function that gives the sidecar proxies of a service */
export function proxyFinder(all: readonly UiService[]): (service: UiService) => UiService[] {
  const byDestination = new Map<string, UiService[]>()
  for (const proxy of all) {
    for (const name of proxy.ProxyFor ?? []) append(byDestination, keyOf(proxy.PeerName, name), proxy)
  }
  return ({ PeerName, Name }) => byDestination.get(keyOf(PeerName, Name)) ?? []
}

export const isProxy = ({ Kind }: { Kind?: string }): boolean => Kind === 'connect-proxy'

const ofNodeItself = (checks: readonly FailingCheck[]) => checks.filter(({ ServiceID }) => ServiceID === '')

function grouped<T>(items: readonly T[], keyOfItem: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>()
  for (const item of items) append(groups, keyOfItem(item), item)
  return groups
}

function append<T>(groups: Map<string, T[]>, key: string, item: T): void {
  if (groups.get(key)?.push(item) === undefined) groups.set(key, [item])
}
