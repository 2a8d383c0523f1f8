/** The tab with the callers of a token, a service or a key, from the record of use. */
import { RefreshCw } from 'lucide-preact'
import { useEffect, useState } from 'preact/hooks'
import { ApiError, type CallersSubject, type CallerUse, type CallerUses, type UseGap } from '../../../src/api/index.ts'
import { agentOf, reasonOf } from '../../agent.ts'
import { Badge, Button, Card, type Column, Loading, Notice, RelativeTime, Table } from '../../components/kit/index.ts'
import { usePreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { useCallerTexts } from './texts.ts'

/** After this time, what the page has read may no longer be true. */
const FRESH_MS = 60_000

/** For `Tabs`. A snapshot has no record. */
export function callersTab(href: string, current: boolean) {
  return !settings.snapshot && { label: useCallerTexts.current().title, href, current }
}

type Read = { question: string; at: string } & ({ uses: CallerUses } | { error: unknown })

/** The record has no index to block on, so it is read on request. */
export function Callers({ datacenter, of }: { datacenter: string; of: CallersSubject }) {
  const texts = useCallerTexts()
  const question = JSON.stringify([datacenter, of, usePreference('token')])
  const [refreshes, setRefreshes] = useState(0)
  const [read, setRead] = useState<Read>()
  const [old, setOld] = useState<Read>()
  useEffect(() => {
    const abort = new AbortController()
    void agentOf(datacenter)
      .callers.list(of, { signal: abort.signal })
      .then(
        (uses) => ({ uses }),
        (error: unknown) => ({ error }),
      )
      .then((result) => abort.signal.aborted || setRead({ question, at: new Date().toISOString(), ...result }))
    return () => abort.abort()
  }, [question, refreshes])
  useEffect(() => {
    const timer = setTimeout(() => setOld(read), FRESH_MS)
    return () => clearTimeout(timer)
  }, [read])
  if (read?.question !== question) return <Loading />
  const refresh = (
    <Button icon={RefreshCw} onClick={() => setRefreshes(refreshes + 1)}>
      {texts.refresh}
    </Button>
  )
  return (
    <Card title={texts.title} description={texts.help} actions={refresh}>
      {'uses' in read ? (
        <Uses {...{ datacenter, of }} uses={read.uses} readAt={read.at} isOld={old === read} />
      ) : keepsNoRecord(read.error) ? (
        <Notice>{texts.unsupported}</Notice>
      ) : (
        <Notice tone="warning" title={texts.failed}>
          {reasonOf(read.error)}
        </Notice>
      )}
    </Card>
  )
}

const keepsNoRecord = (error: unknown) =>
  error instanceof ApiError && (error.status === 404 || /can't find (?:service|method)/.test(error.body))

const timeText = (time: string) => new Date(time).toLocaleString(document.documentElement.lang)

interface UsesProps {
  datacenter: string
  of: CallersSubject
  uses: CallerUses
  readAt: string
  isOld: boolean
}

function Uses({ datacenter, of, uses: { Callers, Omitted, Since, Gaps }, readAt, isOld }: UsesProps) {
  const texts = useCallerTexts()
  const columns: (Column<CallerUse> | false)[] = [
    { id: 'last', header: texts.lastSeen, width: '8rem', cell: ({ LastTime }) => <RelativeTime time={LastTime} /> },
    { id: 'use', header: texts.use, cell: (use) => <Use use={use} isOld={isOld} /> },
    { id: 'via', header: texts.via, cell: ({ Via }) => texts.vias[Via] ?? Via },
    { id: 'address', header: texts.address, width: '9rem', cell: ({ Address }) => Address },
    {
      id: 'agent',
      header: texts.agent,
      width: '9rem',
      cell: ({ Node, Datacenter }) => (
        <>
          {Node} {Datacenter !== datacenter && <Badge>{Datacenter}</Badge>}
        </>
      ),
    },
    !('accessor' in of) && {
      id: 'token',
      header: texts.token,
      cell: ({ Accessor, Description }) => (
        <>
          {Description} <code>{Accessor}</code>
        </>
      ),
    },
  ]
  const since = (Callers.length === 0 ? texts.notSeen : texts.noOthers)(timeText(Since))
  return (
    <>
      {Gaps.length > 0 && (
        <Notice tone="warning" title={texts.incomplete}>
          {Gaps.map((gap) => (
            <Gap key={JSON.stringify(gap)} gap={gap} />
          ))}
        </Notice>
      )}
      {Callers.length > 0 && (
        <Table
          wrap
          label={texts.title}
          rows={Callers}
          columns={columns}
          keyOf={(use) => String(Callers.indexOf(use))}
        />
      )}
      <p class="quiet">
        {Omitted > 0 ? texts.omitted(Omitted) : since} {texts.readAt} <RelativeTime time={readAt} />
      </p>
    </>
  )
}

function Use({ use: { Kind, Name, ID, State, Index }, isOld }: { use: CallerUse; isOld: boolean }) {
  const texts = useCallerTexts()
  const name = [Name, ID].filter(Boolean).join(' / ') || (/^(?:prefix|key-names|some-keys)$/.test(Kind) ? '/' : '')
  const tone = State === 'outdated' ? 'warning' : State === 'current' && !isOld ? 'passing' : undefined
  return (
    <>
      {texts.kinds[Kind] ?? Kind} {name && <code>{name}</code>}{' '}
      {State !== '' && <Badge tone={tone}>{texts.states[State]}</Badge>}{' '}
      {Index > 0 && <span class="quiet">{texts.index(Index)}</span>}
    </>
  )
}

function Gap({ gap: { Kind, Datacenter, Count, Nodes, Until, Error: reason } }: { gap: UseGap }) {
  const texts = useCallerTexts()
  const names = Nodes.length === 0 ? '' : ` (${Nodes.join(', ')}${Count > Nodes.length ? ', …' : ''})`
  const subject = Count > 0 ? texts.agents(Count, Datacenter) + names : Datacenter
  return (
    <p>
      {texts.gaps[Kind]?.(subject) ?? Kind}
      {Until && texts.until(timeText(Until))} {reason}
    </p>
  )
}
