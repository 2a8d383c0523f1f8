/** A service's Failover tab: its declaration, and the dialog that declares or changes it. */
import { Split } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { ListedFailover, ServiceFailover } from '../../../src/api/index.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import {
  Button,
  Card,
  confirm,
  Empty,
  Facts,
  LiveValue,
  Notice,
  Picker,
  RadioCards,
  Status,
  TagList,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { useDatacenters } from '../../datacenters.ts'
import { requireSharedPrimary, useMayWrite } from '../config/primary.tsx'
import { FormDialog } from '../kv/form-dialog.tsx'
import { useFailoverTexts } from './failover-texts.ts'
import type { OptionalLive } from './reads.ts'

interface Props {
  datacenter: string
  name: string
  /** Those of the service's instances. */
  tags: readonly string[]
}

export function FailoverTab({ live, ...props }: Props & { live: OptionalLive<ListedFailover[]> }) {
  const { datacenter, name } = props
  const texts = useFailoverTexts()
  const mayWrite = useMayWrite({ Resource: 'service', Access: 'write', Segment: name })
  const [isOpen, setOpen] = useState(false)
  if (live.unsupported) return <Notice>{texts.unsupported}</Notice>
  async function remove(): Promise<void> {
    const question = { title: texts.removeQuestion(name), body: texts.removeHelp, action: texts.remove }
    if (!(await confirm({ ...question, reach: 'replicated', danger: true }))) return
    try {
      await requireSharedPrimary(datacenter)
      await agentOf(datacenter).failover.delete(name)
      toast(texts.removed(name))
    } catch (error) {
      toast(reasonOf(error), { tone: 'critical' })
    }
  }
  const declare = mayWrite && (
    <Button kind="primary" onClick={() => setOpen(true)}>
      {texts.declare}
    </Button>
  )
  const actions = mayWrite && (
    <>
      <Button onClick={() => setOpen(true)}>{texts.change}</Button>
      <Button kind="danger" onClick={remove}>
        {texts.remove}
      </Button>
    </>
  )
  return (
    <>
      <LiveValue live={live}>
        {([failover]) =>
          failover === undefined ? (
            <Empty icon={Split} title={texts.none} actions={declare}>
              {texts.help}
            </Empty>
          ) : (
            <Card title={texts.title} icon={Split} actions={actions}>
              <div class="stack">
                <p class="quiet">{texts.help}</p>
                <Declaration datacenter={datacenter} failover={failover} />
              </div>
            </Card>
          )
        }
      </LiveValue>
      {isOpen && <FailoverDialog {...props} current={live.value?.[0]} onClose={() => setOpen(false)} />}
    </>
  )
}

function Declaration({ datacenter, failover }: { datacenter: string; failover: ListedFailover }) {
  const texts = useFailoverTexts()
  const { separator } = useCommonTexts()
  const { Nearest, Datacenters, Reachable, Tags, FailedOver } = failover
  return (
    <Facts
      facts={[
        [texts.state, FailedOver.length === 0 && texts.local(datacenter)],
        [texts.targets, Nearest ? texts.nearest : Datacenters.join(separator)],
        [texts.reachable(datacenter), Reachable.join(separator) || <Status health="warning">{texts.noTarget}</Status>],
        [texts.tags, Tags.length > 0 && <TagList tags={Tags} />],
      ]}
    />
  )
}

const settingsOf = (failover: ServiceFailover | undefined) =>
  JSON.stringify([failover?.Nearest, failover?.Datacenters, failover?.Tags])

/** A declaration has no check-and-set, so the dialog compares it with the live one before it writes. */
function FailoverDialog(props: Props & { current: ListedFailover | undefined; onClose(): void }) {
  const { datacenter, name, current, onClose } = props
  const texts = useFailoverTexts()
  const common = useCommonTexts()
  const known = useDatacenters()
  const [base] = useState(current)
  const [mode, setMode] = useState<'nearest' | 'listed'>(base?.Nearest === false ? 'listed' : 'nearest')
  const [datacenters, setDatacenters] = useState(base?.Datacenters ?? [])
  const [Tags, setTags] = useState(base?.Tags ?? [])
  const Nearest = mode === 'nearest'
  const run = async () => {
    if (settingsOf(current) !== settingsOf(base)) throw new Error(texts.changedMeanwhile)
    await requireSharedPrimary(datacenter)
    await agentOf(datacenter).failover.set({ Service: name, Nearest, Datacenters: Nearest ? [] : datacenters, Tags })
    toast(texts.saved(name))
  }
  const modes = [
    { value: 'nearest', label: texts.nearest, help: texts.nearestHelp },
    { value: 'listed', label: texts.listed, help: texts.listedHelp },
  ] as const
  return (
    <FormDialog
      title={texts.dialog(name)}
      action={common.save}
      reach="replicated"
      invalid={!Nearest && datacenters.length === 0}
      run={run}
      onClose={onClose}
    >
      <RadioCards label={texts.targets} value={mode} options={modes} onChange={(value) => setMode(value)} />
      {!Nearest && (
        <Picker
          label={texts.datacenters}
          help={texts.datacentersHelp}
          options={known.map((value) => ({ value }))}
          selected={datacenters}
          onChange={setDatacenters}
        />
      )}
      <Picker
        custom
        label={texts.tags}
        help={texts.tagsHelp}
        options={props.tags.map((value) => ({ value }))}
        selected={Tags}
        onChange={setTags}
      />
    </FormDialog>
  )
}
