/** The overview's report of servers whose state differs from that of the others. */
import type { ReplicaComparison } from '../../../src/api/index.ts'
import { defineTexts, Notice } from '../../components/kit/index.ts'
import { useOptionalRead } from '../catalog/reads.ts'

const useReplicaTexts = defineTexts({
  en: {
    problem: "The servers' states differ",
    differs: (server: string, tables: readonly string[]) => `Server ${server} differs in: ${tables.join(', ')}`,
    rebuild: 'It may give wrong answers. To replace its state with that of the majority, run: ',
    choose: 'No state is that of a majority. Decide which server is right and, unless it is this one, run: ',
  },
  'zh-CN': {
    problem: '服务器之间的状态不一致',
    differs: (server: string, tables: readonly string[]) => `服务器 ${server} 的以下表不一致：${tables.join('、')}`,
    rebuild: '它可能给出错误的结果。要用多数服务器的状态替换它的状态，请运行：',
    choose: '没有哪个状态属于多数。请先判断哪台服务器是正确的；如果不是这一台，请运行：',
  },
})

/** It never counts as unchecked: the servers' own part already reports a missing permission or leader. */
export function useReplicas(datacenter: string) {
  const texts = useReplicaTexts()
  const { value } = useOptionalRead<ReplicaComparison>(datacenter, 'operator/replicas')
  const different = value?.Servers.filter(({ Status }) => Status === 'different') ?? []
  const problem = different.length > 0 && texts.problem
  const verdict = problem ? 'critical' : 'passing'
  return { different, hasMajority: value?.Majority ?? true, problem, coverage: 'passing', verdict } as const
}

export type Replicas = ReturnType<typeof useReplicas>

export function ReplicaNotices({ datacenter, replicas }: { datacenter: string; replicas: Replicas }) {
  const texts = useReplicaTexts()
  const { different, hasMajority } = replicas
  const options = `-datacenter=${datacenter}${hasMajority ? '' : ' -from=RIGHT_SERVER'}`
  return (
    <>
      {different.map(({ ID, Name, Tables = [] }) => (
        <Notice key={ID} tone="critical" title={texts.differs(Name, Tables)}>
          {hasMajority ? texts.rebuild : texts.choose}
          <code>{`consul operator replicas rebuild ${options} ${Name}`}</code>
        </Notice>
      ))}
    </>
  )
}
