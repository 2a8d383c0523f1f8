/**
 * Keeps the configuration of connected proxies current. It finds a proxy's registration, in the local state or the
 * catalog, and runs the generator on a graph of watches that all proxies share (graph.ts).
 */

import { containment } from '../../../base/containment.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import type { ProxyInput } from '../../../core/xds/proxy.ts'
import type { ProxyReader } from '../../../core/xds/reader.ts'
import type { Host } from '../../../host/host.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { ResourceSet } from '../../../model/envoy/resources.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Backend, LocalService } from '../../../serve/backend.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import { Graph, PENDING, type Source } from './graph.ts'
import { localSource } from './local-watches.ts'
import { identityOf, type ProxyConfigs, type ProxyListener, type ProxyRequest } from './proxy-watch.ts'
import { makeReaders } from './readers.ts'
import { type Recording, recorded, replay } from './replay.ts'
import { makePlan, type Plan, resolvePlan } from './resources.ts'
import { ProxyWatches } from './rpc-watch.ts'
import { CatalogScope, type TokenScope, tokenScopes } from './scopes.ts'

export interface ProxyConfigsDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'random' | 'metrics'>
  backend: Pick<Backend, 'call' | 'leaf' | 'self' | 'stopping' | 'tokens'>
  resolveToken: ResolveToken
  /** Whether the host supports IPv6. */
  ipv6: boolean
  /** Whether connections that no intention matches are allowed. It never depends on a token or `acl.down_policy`. */
  watchDefaultAllow: Source<boolean>['start']
  log: Log
}

/** A successful run of the generator. */
interface Generated {
  plan: Plan
  /** Repeats the run with the current intentions (replay.ts). @throws PENDING */
  withCurrentIntentions(): Slices<Plan>
}

const UNKNOWN_TOKEN = 'unknown token'

export function makeProxyConfigs(deps: ProxyConfigsDeps): ProxyConfigs {
  const { host, backend, resolveToken, ipv6, log } = deps
  const { self } = backend
  const { datacenter, domain, altDomain = '', advertiseAddress } = self
  const contain = containment(host, log)
  const graph = new Graph(host, (error) => contain('proxy', error))
  const watches = new ProxyWatches({ host, caller: backend, datacenter, stopping: backend.stopping, log })
  const catalog = new CatalogScope()
  const scopeOf = tokenScopes(host, resolveToken, catalog, (reason) => watches.warn('token', reason))
  const readers = makeReaders({ graph, backend, catalog, watches, log })
  const localProxies = localSource(self, 'local proxies', () => {
    const proxies = self.services().filter(({ service }) => service.Kind !== '')
    return new Map(proxies.map((each) => [each.service.ID, each]))
  })
  const defaultAllow: Source<boolean> = { key: 'default intention', start: deps.watchDefaultAllow }
  let count = 0

  function findRegistration({
    serviceId,
    nodeName,
    token,
  }: ProxyRequest): LocalService | typeof UNKNOWN_TOKEN | undefined {
    if (nodeName === '') return graph.get(localProxies).get(serviceId)
    const scope = graph.get(scopeOf(token))
    if (scope === null) return UNKNOWN_TOKEN
    const service = readers.query(scope, 'nodeProxies', { node: nodeName }).get(serviceId)
    return service && { service, token }
  }

  /**
   * As in Consul, a local proxy's watches use the token of its registration, or else the agent's default token. If that
   * cannot represent the service, they use the stream's.
   */
  function selectScope({ service, token }: LocalService, streamToken: string): TokenScope {
    const preferred = graph.get(scopeOf(token || (backend.tokens?.get('default') ?? '')))
    if (preferred?.authorizer.allowed('service', 'write', identityOf(service))) return preferred
    const scope = graph.get(scopeOf(streamToken))
    if (!scope?.authorizer.allowed('service', 'write', identityOf(service))) throw PENDING
    return scope
  }

  /** A run of the generator, as a cell of the graph. */
  function generation(request: ProxyRequest, registration: Source<LocalService>, isFallback: boolean) {
    const scope = selectScope(graph.get(registration), request.token)
    const fields = { service_id: request.serviceId }
    return readers.cell(
      `${registration.key} ${scope.id} ${isFallback}`,
      scope,
      function* (reader): Slices<Generated> {
        const input: ProxyInput = {
          service: mergedService(graph.get(registration)),
          nodeName: request.nodeName || self.nodeName,
          datacenter,
          domain,
          altDomain,
          advertiseAddress,
          ipv6,
          envoyVersion: request.envoyVersion,
          defaultAllow: graph.get(defaultAllow),
          isFallback,
        }
        const reads: Recording = []
        const recorder = recorded(request.nodeName === '' ? reader : withoutLocalChecks(reader), reads)
        const plan = yield* makePlan(readers, recorder, scope, input)
        const key = `run ${++count}`
        const withCurrentIntentions = () =>
          graph.getInSteps(
            readers.cell(
              key,
              scope,
              (live) => {
                const current = { ...input, defaultAllow: graph.get(defaultAllow) }
                return replay(live, reads, (each) => makePlan(readers, each, scope, current))
              },
              fields,
            ),
          )
        return { plan, withCurrentIntentions }
      },
      fields,
    )
  }

  /** Observes the resources of a registered proxy. */
  function configure(request: ProxyRequest, initial: LocalService, listener: ProxyListener) {
    const id = `proxy ${++count}`
    const fields = { service_id: request.serviceId }
    let registered = initial
    let publish: ((registration: LocalService) => void) | undefined
    const registration: Source<LocalService> = {
      key: id,
      start(to) {
        publish = to
        to(registered)
        return () => {}
      },
    }
    /** The last run whose resources were complete, and the plan that the proxy has. */
    let current: Generated | undefined
    let resources: ResourceSet | undefined
    let lastError = ''

    function report(error: unknown): void {
      if (error === PENDING || messageOf(error) === lastError) return
      lastError = messageOf(error)
      log.error('failed to generate proxy configuration; the proxy keeps its current one', {
        ...fields,
        error: lastError,
      })
    }

    function* generate(isFallback: boolean): Slices<ResourceSet> {
      const latest = yield* graph.getInSteps(generation(request, registration, isFallback))
      resources = yield* resolvePlan(latest.plan, resources)
      current = latest
      return resources
    }

    function* compute(): Slices<ResourceSet> {
      try {
        const complete = yield* generate(false)
        lastError = ''
        return complete
      } catch (error) {
        report(error)
        // A proxy that has reconnected has a configuration, although this watch has none to repeat.
        if (error !== PENDING && (current === undefined || current.plan.isFallback)) {
          try {
            return yield* generate(true)
          } catch {
            // The error to correct has been reported.
          }
        }
      }
      if (current === undefined) throw PENDING
      // Intentions, health changes and certificate renewals must not wait for the new plan.
      try {
        current = { ...current, plan: yield* current.withCurrentIntentions() }
      } catch (error) {
        report(error)
      }
      resources = yield* resolvePlan(current.plan, resources)
      return resources
    }

    return {
      stop: graph.observeInSteps(compute, (value) => listener.resources(value)),
      update(next: LocalService) {
        registered = next
        publish?.(next)
      },
    }
  }

  return {
    watch(request, listener) {
      let configured: ReturnType<typeof configure> | undefined
      let identity: string | undefined
      let stopped = false
      const stopRegistration = graph.observe(
        () => findRegistration(request),
        (found) => {
          if (found === UNKNOWN_TOKEN) {
            stop()
            return listener.failed(new ConsulError('acl-not-found'))
          }
          // The listener may refuse the proxy, which then must not have started any watch.
          listener.registration(found?.service)
          if (stopped) return
          const before = identity
          identity = found && identityOf(found.service)
          // The stream is no longer authorized for the previous identity, whose certificate a kept plan would renew.
          if (identity !== before) {
            configured?.stop()
            configured = undefined
          }
          if (found === undefined) return
          if (configured === undefined) configured = configure(request, found, listener)
          else configured.update(found)
        },
      )
      function stop(): void {
        stopped = true
        stopRegistration()
        configured?.stop()
      }
      return stop
    },
  }
}

/** Without its central configuration a proxy could get the wrong protocol, so until then it keeps what it has. */
function mergedService({ service, awaitingDefaults }: LocalService): NodeService {
  if (awaitingDefaults) throw PENDING
  return service
}

/** A service of this agent may have the same ID as a catalog proxy's, on another node. */
function withoutLocalChecks(reader: ProxyReader): ProxyReader {
  return { ...reader, read: (query, args) => (query === 'exposedChecks' ? ([] as never) : reader.read(query, args)) }
}
