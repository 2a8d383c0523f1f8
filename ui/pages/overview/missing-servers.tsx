/** A notice for each failed server that autopilot removed and nothing has replaced. */
import { agentOf, reasonOf } from '../../agent.ts'
import { Button, confirm, Notice, RelativeTime, toast } from '../../components/kit/index.ts'
import { usePermission } from '../../permissions.ts'
import type { QuorumReads } from './reads.ts'
import { useTexts } from './texts.ts'

export function MissingServers({ datacenter, quorum }: { datacenter: string; quorum: QuorumReads }) {
  const texts = useTexts()
  const mayWrite = usePermission(datacenter, 'operator', 'write')

  async function dismiss(id: string, name: string): Promise<void> {
    if (!(await confirm({ title: texts.dismissQuestion(name), body: texts.dismissHelp, action: texts.dismiss }))) return
    try {
      await agentOf(datacenter).operator.dismissServer(id)
      toast(texts.dismissed(name))
    } catch (error) {
      toast(reasonOf(error), { tone: 'critical' })
    }
  }

  return (
    <>
      {quorum.autopilot.value?.Missing?.map(({ ID, Name, Address, RemovedAt, Problem }) => (
        <Notice
          key={ID}
          tone="warning"
          title={`${texts.missing(Name)} (${Address})`}
          actions={mayWrite && <Button onClick={() => void dismiss(ID, Name)}>{texts.dismiss}</Button>}
        >
          {texts.missingHelp} <RelativeTime time={RemovedAt} />
          {texts.stop}
          {Problem && texts.problemOf(Name, Problem.Detail)}
        </Notice>
      ))}
    </>
  )
}
