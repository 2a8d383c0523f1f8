/** Generates the configuration of an Envoy proxy of any kind. */
import type { Slices } from '../../base/slices.ts'
import type { ServiceKind } from '../../model/catalog/catalog.ts'
import { applyExtensions } from './extensions/apply.ts'
import { generateApiGateway } from './gateways/api.ts'
import { generateIngressGateway } from './gateways/ingress.ts'
import { generateMeshGateway } from './gateways/mesh.ts'
import { generateTerminatingGateway } from './gateways/terminating.ts'
import { routesFor } from './older-envoys.ts'
import type { Generator, ProxyConfig, ProxyInput } from './proxy.ts'
import type { ProxyReader } from './reader.ts'
import { generateSidecar } from './sidecar/sidecar.ts'

const GENERATORS: Partial<Record<ServiceKind, Generator>> = {
  'connect-proxy': generateSidecar,
  'mesh-gateway': generateMeshGateway,
  'ingress-gateway': generateIngressGateway,
  'api-gateway': generateApiGateway,
  'terminating-gateway': generateTerminatingGateway,
}

/** @throws Error if the proxy cannot be configured safely */
export function* generate(reader: ProxyReader, proxy: ProxyInput): Slices<ProxyConfig> {
  const { Kind, ID } = proxy.service
  const generator = GENERATORS[Kind]
  if (generator === undefined) throw new Error(`service "${ID}" is not a proxy or gateway`)
  const config = applyExtensions(reader, proxy, yield* generator(reader, proxy))
  return { ...config, routes: yield* routesFor(proxy.envoyVersion, config.routes) }
}
