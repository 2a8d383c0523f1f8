/** The page of one peer: its state, what can be done about it, and its tabs. */

import { useState } from 'preact/hooks'
import type { Peering } from '../../../src/api/index.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import {
  Button,
  Copy,
  confirm,
  Facts,
  LiveValue,
  Notice,
  PageHeader,
  RelativeTime,
  Tabs,
  TagList,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, navigate } from '../../router.ts'
import { settings } from '../../settings.ts'
import { usersOfPeer } from '../lookups.ts'
import { EstablishDialog, GenerateDialog } from './dialogs.tsx'
import { isDialer, isState } from './model.ts'
import { PeerState } from './state.tsx'
import { Addresses, Exports, Imports } from './tabs.tsx'
import { useTexts } from './texts.ts'
import { usePeerings } from './use-peerings.ts'

const TABS = { 'imported-services': Imports, 'exported-services': Exports, addresses: Addresses }
const TAB_NAMES = Object.keys(TABS) as (keyof typeof TABS)[]

export function Peer({ name, tab }: { name: string; tab: string }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { datacenter } = settings
  const live = usePeerings()
  const peering = live.value?.find(({ Name }) => Name === name)
  const mayWrite = usePermission(datacenter, 'peering', 'write')
  // A dialog holds its peering, since a new token replaces a terminated one while the dialog shows that token.
  const [renewing, setRenewing] = useState<Peering>()
  const RenewDialog = renewing && isDialer(renewing) ? EstablishDialog : GenerateDialog
  const current = TAB_NAMES.find((each) => each === tab) ?? 'imported-services'
  const Tab = TABS[current]
  return (
    <>
      <PageHeader
        title={name}
        crumbs={[{ label: texts.title, href: linkTo(datacenter, ['peers']) }]}
        badges={peering && <PeerState peering={peering} />}
        actions={
          mayWrite &&
          peering &&
          peering.State !== 'DELETING' && (
            <>
              <Button onClick={() => setRenewing(peering)}>
                {isDialer(peering) ? texts.reestablish : texts.regenerate}
              </Button>
              <Button kind="danger" onClick={() => remove(peering)}>
                {common.delete}
              </Button>
            </>
          )
        }
      />
      <LiveValue live={{ ...live, value: peering, missing: live.value !== undefined && peering === undefined }}>
        {(found) => (
          <>
            <StateNotice peering={found} />
            <Summary peering={found} />
            <Tabs
              label={texts.sections}
              tabs={TAB_NAMES.map((each) => ({
                label: texts.tabs[each],
                current: each === current,
                href: linkTo(datacenter, ['peers', name, each]),
              }))}
            />
            <Tab peering={found} />
          </>
        )}
      </LiveValue>
      {renewing && <RenewDialog existing={renewing} onClose={() => setRenewing(undefined)} />}
    </>
  )
}

function StateNotice({ peering: { State, StreamStatus } }: { peering: Peering }) {
  const texts = useTexts()
  const { FailingSince, LastError } = StreamStatus ?? {}
  if (State === 'FAILING') {
    return (
      <Notice tone="critical" title={texts.stateHelp.FAILING}>
        <p>{LastError || texts.noReason}</p>
        {FailingSince && (
          <p>
            {texts.since} <RelativeTime time={FailingSince} />
          </p>
        )}
      </Notice>
    )
  }
  if (State === 'ACTIVE' && LastError) {
    return (
      <Notice tone="warning" title={texts.replicationError}>
        {LastError}
      </Notice>
    )
  }
  const help = isState(State) && texts.stateHelp[State]
  return help ? <Notice tone={State === 'TERMINATED' ? 'warning' : 'info'}>{help}</Notice> : null
}

function Summary({ peering }: { peering: Peering }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { ID, Remote, Meta = {}, StreamStatus } = peering
  const time = (at: string | null | undefined) => at && <RelativeTime time={at} />
  const pairs = Object.entries(Meta).map(([key, value]) => `${key}=${value}`)
  return (
    <Facts
      inline
      facts={[
        [texts.datacenter, Remote?.Datacenter],
        [texts.role, isDialer(peering) ? texts.dialer : texts.acceptor],
        [texts.heartbeat, time(StreamStatus?.LastHeartbeat)],
        [texts.received, time(StreamStatus?.LastReceive)],
        [texts.sent, time(StreamStatus?.LastSend)],
        ['ID', <Copy key="id" text={ID} what="ID" />],
        pairs.length > 0 && [common.meta, <TagList key="meta" tags={pairs} />],
      ]}
    />
  )
}

async function remove({ ID, Name, StreamStatus }: Peering): Promise<void> {
  const texts = useTexts.current()
  const body = texts.deleteHelp(
    StreamStatus?.ImportedServices?.length ?? 0,
    StreamStatus?.ExportedServices?.length ?? 0,
  )
  const action = useCommonTexts.current().delete
  const affects = usersOfPeer(settings.datacenter, Name)
  if (!(await confirm({ title: texts.deleteQuestion(Name), body, action, affects, danger: true }))) return
  const { peering } = agentOf(settings.datacenter)
  try {
    // The API deletes by name, without a condition.
    if (((await peering.get(Name))?.ID ?? ID) !== ID) return toast(texts.replaced, { tone: 'critical' })
    await peering.delete(Name)
    toast(texts.deleted(Name))
    navigate(linkTo(settings.datacenter, ['peers']))
  } catch (error) {
    toast(reasonOf(error), { tone: 'critical' })
  }
}
