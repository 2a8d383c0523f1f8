/** The interface through which an xDS stream follows its proxy's configuration. */
import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { ResourceSet } from '../../../model/envoy/resources.ts'

export interface ProxyRequest {
  serviceId: string
  /** The node of a catalog proxy; "" for a proxy registered with this agent. */
  nodeName: string
  /** The token of the stream. */
  token: string
  /** Such as `1.36.2`; "" if the proxy does not say. */
  envoyVersion: string
}

/** No method is called before `watch` has returned, or after the watch has been stopped. */
export interface ProxyListener {
  /**
   * The proxy's registration: first before any resources, then on every change. Undefined while there is no such proxy,
   * or a catalog proxy's token may not read it. The listener checks the stream's permission against it.
   */
  registration(service: NodeService | undefined): void
  /** A complete and consistent configuration, once everything that it depends on has a result. */
  resources(resources: ResourceSet): void
  /** The watch has ended because the token of a catalog proxy was deleted. */
  failed(error: Error): void
}

export interface ProxyConfigs {
  /** @returns a function that stops the watch */
  watch(request: ProxyRequest, listener: ProxyListener): () => void
}

/** The service that a proxy represents. Its token needs `service:write` on it. */
export function identityOf({ Kind, Service, Proxy: proxy }: NodeService): string {
  return Kind === 'connect-proxy' ? proxy.DestinationServiceName : Service
}
