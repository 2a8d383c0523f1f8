/** A folder's Replication tab: the state of the prefixes above and below it, and the dialog that declares one. */
import { CopyCheck } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { KVReplication, KVSetAside } from '../../../src/api/index.ts'
import { formatGoDuration } from '../../../src/base/go/duration.ts'
import { NANOS_PER_MS } from '../../../src/base/text/units.ts'
import { overlap } from '../../../src/model/sites/kv-replication.ts'
import {
  Button,
  Card,
  confirm,
  Empty,
  Facts,
  LiveValue,
  NameList,
  Notice,
  RelativeTime,
  TextField,
  toast,
} from '../../components/kit/index.ts'
import { useDatacenters } from '../../datacenters.ts'
import { requireSharedPrimary, useMayWrite } from '../config/primary.tsx'
import { linkToEntry, linkToKey } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import { ReplicationBadge, type Replications } from './copies.tsx'
import { reporting } from './deletion.tsx'
import { FormDialog } from './form-dialog.tsx'
import type { KvProps } from './frame.tsx'
import { useReplicationTexts } from './replication-texts.ts'
import { useTexts } from './texts.ts'

export const prefixesAround = ({ live }: Replications, folder: string): KVReplication[] =>
  (live.value ?? []).filter(({ Prefix }) => overlap(Prefix, folder))

export function ReplicationTab({ datacenter, name, replications }: KvProps & { replications: Replications }) {
  const texts = useReplicationTexts()
  const mayWrite = useMayWrite({ Resource: 'operator', Access: 'write' }) === true
  const [isOpen, setOpen] = useState(false)
  if (replications.live.unsupported) return <Notice>{texts.unsupported}</Notice>
  const shown = prefixesAround(replications, name)
  const declare = mayWrite && replications.covering(name) === undefined && (
    <Button kind={shown.length === 0 ? 'primary' : undefined} onClick={() => setOpen(true)}>
      {texts.declare}
    </Button>
  )
  return (
    <>
      <LiveValue live={replications.live}>
        {() =>
          shown.length === 0 ? (
            <Empty icon={CopyCheck} title={texts.none} actions={declare}>
              {texts.help}
            </Empty>
          ) : (
            <>
              {shown.map((each) => (
                <PrefixCard key={each.Prefix} {...{ datacenter, name, mayWrite }} replication={each} />
              ))}
              {declare && <div>{declare}</div>}
            </>
          )
        }
      </LiveValue>
      {isOpen && <PrefixDialog datacenter={datacenter} name={name} onClose={() => setOpen(false)} />}
    </>
  )
}

function PrefixCard({
  datacenter,
  name,
  replication,
  mayWrite,
}: KvProps & { replication: KVReplication; mayWrite: boolean }) {
  const texts = useReplicationTexts()
  const { Prefix, State, Source, LagMs, Conflicts, ConflictCount, SetAside } = replication
  const others = useDatacenters().filter((each) => each !== datacenter && each !== Source)
  async function stop(): Promise<void> {
    const question = { title: texts.stopQuestion(Prefix), body: texts.stopHelp, action: texts.stop }
    if (!(await confirm({ ...question, reach: 'replicated', danger: true }))) return
    await requireSharedPrimary(datacenter)
    await kvAgent(datacenter).kvReplication.delete(Prefix)
    toast(texts.stopped(Prefix))
  }
  const linkIn = (other: string) => (
    <a key={other} href={linkToKey(other, name, { tab: 'replication' })}>
      {other}
    </a>
  )
  const lag = State === 'behind' && formatGoDuration(Math.ceil(LagMs / 1000) * 1000 * NANOS_PER_MS)
  return (
    <Card
      title={
        <span class="kv-prefix">
          {Prefix} <ReplicationBadge replication={replication} />
        </span>
      }
      actions={
        mayWrite && (
          <Button small kind="danger" onClick={() => reporting(stop)}>
            {texts.stop}
          </Button>
        )
      }
    >
      <div class="stack">
        <p>{texts.states[State]}</p>
        <Facts
          inline
          facts={[
            [texts.source, Source === datacenter ? Source : linkIn(Source)],
            [texts.lag, State === 'current' ? texts.noLag : lag],
            [texts.others, others.length > 0 && <span class="cluster">{others.map(linkIn)}</span>],
          ]}
        />
        {replication.Error && (
          <Notice tone="warning" title={texts.error}>
            {replication.Error}
          </Notice>
        )}
        <NameList
          title={texts.conflicts}
          items={Conflicts}
          count={ConflictCount}
          show={({ Key, Reason }) => (
            <p>
              <a href={linkToEntry(datacenter, Key)}>{Key}</a> {texts.reasons[Reason]}
            </p>
          )}
        />
        {SetAside.map((each) => (
          <SetAsideNotice key={`${each.Time}/${each.File}`} {...each} />
        ))}
      </div>
    </Card>
  )
}

function SetAsideNotice({ Time, Count, Keys, Server, File }: KVSetAside) {
  const texts = useReplicationTexts()
  return (
    <section class="stack" aria-label={texts.setAside(Count)}>
      <Notice tone="warning" title={texts.setAside(Count)}>
        {texts.setAsideHelp}
      </Notice>
      <Facts
        facts={[
          [texts.time, <RelativeTime time={Time} />],
          [texts.server, Server],
          [texts.file, File && <code>{File}</code>],
        ]}
      />
      <NameList title={texts.keys} items={Keys} count={Count} />
    </section>
  )
}

function PrefixDialog({ datacenter, name, onClose }: KvProps & { onClose(): void }) {
  const texts = useReplicationTexts()
  const { leadingSlash } = useTexts()
  const [prefix, setPrefix] = useState(name)
  const error = prefix.startsWith('/') ? leadingSlash : undefined
  const run = async () => {
    await requireSharedPrimary(datacenter)
    await kvAgent(datacenter).kvReplication.set(prefix)
    toast(texts.declared(prefix))
  }
  return (
    <FormDialog
      title={texts.declare}
      action={texts.action}
      reach="replicated"
      invalid={prefix === '' || error !== undefined}
      run={run}
      onClose={onClose}
    >
      <p>{texts.declareHelp}</p>
      <TextField
        label={texts.prefix}
        help={texts.prefixHelp}
        error={error}
        trims
        mono
        autofocus
        value={prefix}
        onChange={setPrefix}
      />
    </FormDialog>
  )
}
