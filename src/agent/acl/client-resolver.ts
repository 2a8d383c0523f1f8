/** Builds a client agent's token resolver. */
import type { CarryOver } from '../../base/carry-over.ts'
import { makeCompiler } from '../../core/acl/compile.ts'
import { RemoteResolver } from './remote-resolver.ts'
import { type ResolveToken, UNRESTRICTED } from './resolved-token.ts'
import { type ResolverDeps, redactor, withAgentTokens } from './resolver.ts'

export function clientResolver(deps: ResolverDeps & { carryOver: CarryOver }): ResolveToken {
  const { acl, datacenter } = deps.config
  if (!acl.enabled) return () => UNRESTRICTED
  const compile = makeCompiler(acl.defaultPolicy, (message) => deps.log.warn(message))
  const hide = redactor(deps.log)
  const remote = new RemoteResolver({ ...deps, acl, datacenter, sourceDatacenter: datacenter, compile, hide })
  remote.inherit(deps.carryOver.keep('resolved-tokens', () => remote.handOver()))
  return withAgentTokens(deps, remote.resolve, remote.lookupTurns)
}
