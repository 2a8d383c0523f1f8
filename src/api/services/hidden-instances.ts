/** Finds the instances that have left a health query only because the token may no longer read their service or node. */
import type { Millis } from '../../base/text/units.ts'
import type { CheckServiceNode } from '../endpoints/health.ts'
import { bodyText, type Caller, escapePath, type ReadOptions, type Reply, requestOptions } from '../transport/client.ts'
import { agentAllows, findKept, isByAcls, mayHide, type Verdict } from '../watching/hidden.ts'

/** A failed instance stays in use meanwhile, so a probe does not wait for an election. */
const PROBE_TIMEOUT_MS: Millis = 3000

interface Placed {
  node: { Node: string }
  service: { ID: string; Service: string }
}

export class HiddenInstances {
  /** The nodes whose missing instances are kept. */
  nodes: ReadonlyMap<string, Verdict> = new Map()
  readonly #caller: Caller
  readonly #peer: string | undefined
  #token: string | undefined

  constructor(caller: Caller, peer: string | undefined) {
    this.#caller = caller
    this.#peer = peer
  }

  /** Call it with each list. @returns those of the previous instances that the list lacks, and that must stay */
  async keep<T extends Placed>(
    previous: readonly T[],
    list: Reply<CheckServiceNode[]>,
    read: ReadOptions,
  ): Promise<T[]> {
    const token = await this.#caller.token(read)
    // An instance on a node that is in the list cannot be hidden.
    const visible = new Set(list.value.map(({ Node }) => Node.Node))
    const missing = previous.filter(({ node }) => !visible.has(node.Node))
    const nodes = [...new Set(missing.map(({ node }) => node.Node))]
    const found = new Map<string, Verdict>()
    if (nodes.length > 0 && (list.meta.filteredByAcls || (await mayHide(this.#caller, read)))) {
      const denied = await this.#denied(missing[0]!.service.Service, nodes, list, read)
      for (const node of nodes) {
        const before = this.nodes.get(node)
        // The list may be from before the permission returned, or of the previous token. Only the next one is certain.
        const isUnsure = before === 'denied' || (before === undefined && token !== this.#token)
        if (denied.has(node) || isUnsure) found.set(node, denied.has(node) ? 'denied' : 'present')
      }
    }
    this.#token = token
    this.nodes = found
    return missing.filter(({ node }) => found.has(node.Node))
  }

  async #denied(service: string, nodes: string[], { value, meta }: Reply<CheckServiceNode[]>, read: ReadOptions) {
    const request = { ...requestOptions(read), stale: read.stale }
    if (this.#peer) {
      // Imported names have no rules of their own. A read that does not block is not streamed, and so has the header.
      if (value.length > 0) return new Set()
      const now = await this.#caller.read<unknown[]>(`/v1/health/service/${escapePath(service)}`, request, {
        peer: this.#peer,
      })
      return new Set(now.meta.filteredByAcls && now.value.length === 0 ? nodes : [])
    }
    if (value.length === 0 && (await this.#isDenied('service', service, request))) return new Set(nodes)
    const probe = async (node: string) => ((await this.#isDenied('node', node, request)) ? 'denied' : 'gone')
    return findKept(nodes, this.nodes, meta.filteredByAcls === true, probe)
  }

  /** Without the permission, these two reads are refused and not filtered. Their results do not matter. */
  async #isDenied(resource: 'node' | 'service', name: string, request: ReadOptions): Promise<boolean> {
    const path = (resource === 'node' ? '/v1/coordinate/node/' : '/v1/discovery-chain/') + escapePath(name)
    const response = await this.#caller
      .send('GET', path, { ...request, timeoutMs: PROBE_TIMEOUT_MS })
      .catch(() => undefined)
    if (response?.status === 200 || response?.status === 404) return false
    if (response?.status === 403 && isByAcls(bodyText(response))) return true
    // As when coordinates are disabled, or there is no leader.
    return (await agentAllows(this.#caller, resource, name, request)) === false
  }
}
