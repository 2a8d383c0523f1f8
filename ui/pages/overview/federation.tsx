/** The overview's report of a broken federation. */
import type { FederationReport } from '../../../src/api/index.ts'
import { stateOf } from '../../../src/api/overview/assess.ts'
import { assessFederation, type FederationProblem, verdictOfFederation } from '../../../src/api/overview/federation.ts'
import { defineTexts, Notice } from '../../components/kit/index.ts'
import { CheckOutput } from '../catalog/parts.tsx'
import { useLeader, useOptionalRead } from '../catalog/reads.ts'

const useFederationTexts = defineTexts({
  en: {
    problem: 'Federation is broken',
    datacenter: (name: string, isPrimary: boolean) => `The ${isPrimary ? 'primary ' : ''}datacenter ${name} `,
    down: 'does not respond',
    blocked: 'responds to gossip, but not on its RPC port',
    tls: 'cannot be reached because the TLS handshake fails',
    leaderless: 'has no leader',
    left: 'has left the federation',
    notJoined: (primary: string) => `The servers have not joined the primary datacenter ${primary}`,
    otherPrimary: (names: readonly string[]) => `Another primary datacenter is configured in ${names.join(', ')}`,
    dissenters: (names: readonly string[]) => `Another primary datacenter is configured on ${names.join(', ')}`,
    tokenUnset: 'The replication token is not set',
    tokenLocal: 'The replication token is a local token',
    tokenUnknown: 'The replication token was deleted, has expired or never existed',
    tokenLacks: (permissions: readonly string[]) => `The replication token lacks ${permissions.join(' and ')}`,
    replication: (primary: string) => `Replication from ${primary} fails`,
    outage: (primary: string) => `Replication from ${primary} has not resumed since an outage`,
    noChanges: 'ACLs, config entries and intentions cannot be changed. ',
    noRequests: 'Requests and failovers to it fail. ',
    notShared: 'Tokens, config entries, intentions and the mesh CA are not shared. ',
    stale: 'Changes in the primary datacenter may not arrive here. ',
    remedy: 'For the remedy, run: ',
  },
  'zh-CN': {
    problem: '联邦出现故障',
    datacenter: (name: string, isPrimary: boolean) => `${isPrimary ? '主' : ''}数据中心 ${name} `,
    down: '没有响应',
    blocked: '响应 gossip，但其 RPC 端口没有响应',
    tls: '因 TLS 握手失败而无法访问',
    leaderless: '没有领导者',
    left: '已离开联邦',
    notJoined: (primary: string) => `服务器尚未加入主数据中心 ${primary}`,
    otherPrimary: (names: readonly string[]) => `${names.join('、')} 配置了另一个主数据中心`,
    dissenters: (names: readonly string[]) => `${names.join('、')} 配置了另一个主数据中心`,
    tokenUnset: '未设置复制令牌',
    tokenLocal: '复制令牌是本地令牌',
    tokenUnknown: '复制令牌已被删除、已过期或从未存在',
    tokenLacks: (permissions: readonly string[]) => `复制令牌缺少 ${permissions.join(' 和 ')}`,
    replication: (primary: string) => `从 ${primary} 复制失败`,
    outage: (primary: string) => `故障之后，尚未恢复从 ${primary} 复制`,
    noChanges: '无法更改 ACL、配置条目和意图。',
    noRequests: '发往它的请求和故障转移会失败。',
    notShared: '令牌、配置条目、意图和网格 CA 不会共享。',
    stale: '主数据中心的更改可能不会到达这里。',
    remedy: '要查看解决办法，请运行：',
  },
})

type Texts = ReturnType<typeof useFederationTexts>

/** It never counts as unchecked: the servers' own part already reports a missing permission or leader. */
export function useFederation(datacenter: string) {
  const texts = useFederationTexts()
  const path = useLeader(datacenter).value ? 'operator/federation' : undefined
  const live = useOptionalRead<FederationReport>(datacenter, path)
  const { value } = live
  const problems = value === undefined ? [] : assessFederation(value).filter(({ severity }) => severity !== 'info')
  const problem = problems.length > 0 && texts.problem
  // A datacenter that does not respond delays the report by seconds, during which nothing must look fine.
  const isLoading = path !== undefined && !live.unsupported && stateOf(live) === 'loading'
  const verdict = isLoading ? 'loading' : verdictOfFederation(problems)
  return { problems, primary: value?.Primary ?? '', problem, coverage: 'passing', verdict } as const
}

export type Federation = ReturnType<typeof useFederation>

export function FederationNotices({ federation: { problems, primary } }: { federation: Federation }) {
  const texts = useFederationTexts()
  return (
    <>
      {problems.map((problem) => {
        const [title, effect] = describe(problem, primary, texts)
        const errors = errorsOf(problem)
        return (
          <Notice key={title + errors} tone={problem.severity} title={title}>
            {effect}
            {texts.remedy}
            <code>consul doctor</code>
            {errors !== '' && <CheckOutput text={errors} />}
          </Notice>
        )
      })}
    </>
  )
}

function errorsOf(problem: FederationProblem): string {
  if ('remote' in problem) return problem.remote.Error
  return 'failures' in problem ? problem.failures.map((each) => `${each.Data}: ${each.Error}`).join('\n') : ''
}

function describe(problem: FederationProblem, primary: string, texts: Texts): [title: string, effect: string] {
  switch (problem.kind) {
    case 'not-joined':
      return [texts.notJoined(primary), texts.noChanges]
    case 'other-primary':
      return [texts.otherPrimary(problem.remotes.map(({ Name }) => Name)), texts.notShared]
    case 'dissenters':
      return [texts.dissenters(problem.agents.map(({ Node }) => Node)), texts.stale]
    case 'token': {
      const { Source, Status, Lacks } = problem.token
      if (Source === 'anonymous') return [texts.tokenUnset, texts.stale]
      if (Status === 'valid') return [texts.tokenLacks(Lacks), texts.stale]
      return [Status === 'local' ? texts.tokenLocal : texts.tokenUnknown, texts.stale]
    }
    case 'outage':
    case 'replication':
      return [texts[problem.kind](primary), texts.stale]
    default: {
      const { remote, isPrimary, kind } = problem
      return [texts.datacenter(remote.Name, isPrimary) + texts[kind], isPrimary ? texts.noChanges : texts.noRequests]
    }
  }
}
