/**
 * Says why a prepared query that has failed over is empty, if its token is local. Such a token is anonymous in the other
 * datacenter (local-tokens.ts), which does not tell an anonymous caller that it has filtered a result.
 */
import type { Log } from '../../../base/logging/log.ts'
import { LogThrottle } from '../../../base/logging/throttle.ts'
import type { Host } from '../../../host/host.ts'
import type { Args, Reply } from '../../../model/rpc.ts'
import { accessorOf, type ResolveToken } from '../../acl/resolved-token.ts'
import type { LocalTokens } from './local-tokens.ts'

type Target = Args<'PreparedQuery.ExecuteRemote'>
type Result = Pick<Reply<'PreparedQuery.Execute'>, 'Nodes' | 'ResultsFilteredByACLs'>

export type ExplainFailover = (targets: readonly Target[], result: Result) => Promise<Result>

interface ExplainerDeps {
  datacenter: string
  host: Pick<Host, 'now'>
  localTokens: Pick<LocalTokens, 'outgoingArgs'>
  resolveToken: ResolveToken
  log: Log
}

const tokenOf = ({ Query, Token }: Target) => Query.Token || Token || ''

/** The explanation depends only on tokens, so it reveals nothing about the other datacenter's catalog. */
export function failoverExplainer({
  datacenter,
  host,
  localTokens,
  resolveToken,
  log,
}: ExplainerDeps): ExplainFailover {
  const throttle = new LogThrottle()

  /** The token that is used instead is global, so this datacenter has it too. */
  async function losesAccess(target: Target): Promise<boolean> {
    const substitute = tokenOf(await localTokens.outgoingArgs('PreparedQuery.ExecuteRemote', target))
    if (substitute === tokenOf(target)) return false
    const { authorizer } = await resolveToken(substitute)
    return (
      !authorizer.allowed('service', 'read', target.Query.Service.Service) || !authorizer.allowed('node', 'read', '')
    )
  }

  return async (targets, result) => {
    const target = result.Nodes?.length ? undefined : targets.find(({ Datacenter }) => Datacenter !== datacenter)
    if (target === undefined || !(await losesAccess(target).catch(() => false))) return result
    const { ID, Name } = target.Query
    // The name of a template is its prefix, so callers cannot make up keys.
    if (throttle.allows(host.now(), ID)) {
      log.warn('prepared query cannot fail over with a local token, which is anonymous in other datacenters', {
        query: Name,
        datacenter: target.Datacenter,
        accessorID: await accessorOf(resolveToken, tokenOf(target)),
      })
    }
    return { ...result, ResultsFilteredByACLs: true }
  }
}
