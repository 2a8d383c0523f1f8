/**
 * `proconsul/client`: the `proconsul/api` client for Node.js. Like Consul's tools, it is configured by environment
 * variables (CONSUL_HTTP_ADDR, CONSUL_CACERT ...) and supports Unix sockets and client certificates. Options override
 * the environment.
 *
 *     const consul = connect({ address: 'https://127.0.0.1:8501', caFile: 'consul-agent-ca.pem' })
 *
 * Source of the rules: Consul's api/api.go (defaultConfig, NewClient).
 */

import { type Consul, makeConsul } from '../api/consul.ts'
import type { WithTokenSource } from '../api/transport/token.ts'
import { type ConnectOptions, resolveOptions } from './options.ts'

export { ClientConfigError } from './credentials.ts'
export type { ConnectOptions, Environment } from './options.ts'
export { TransportError } from './transport.ts'

/** @throws ClientConfigError */
export function connect(options: WithTokenSource<ConnectOptions> = {}): Consul {
  const { settings, routes } = resolveOptions(options)
  return makeConsul(settings, routes)
}
