/** The timeline of the catalog, newest first. Its first page is live, and the URL holds the selection and the page. */

import { History } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { HistoryEvent, HistoryPage } from '../../../src/api/index.ts'
import { shownAuthor } from '../../../src/model/catalog/drain.ts'
import { isFailoverEvent } from '../../../src/model/catalog/history.ts'
import {
  Button,
  Card,
  Empty,
  LiveValue,
  Notice,
  PageHeader,
  Status,
  TextField,
  useLanguage,
} from '../../components/kit/index.ts'
import { linkTo, navigate, type Route } from '../../router.ts'
import { ConditionStatus } from '../catalog/parts.tsx'
import { useOptionalRead } from '../catalog/reads.ts'
import { type StartPhase, startPhases } from '../catalog/starting.ts'
import { useHistoryTexts } from './texts.ts'

const SERVICES_NAMED_MAX = 5

type Selection = Record<'service' | 'node' | 'peer', string>

export default function HistoryPageView({ route: { datacenter, query } }: { route: Route }) {
  const texts = useHistoryTexts()
  const [service = '', node = '', peer = '', before = ''] = ['service', 'node', 'peer', 'before'].map(
    (name) => query.get(name) ?? '',
  )
  const selection = { service, node, peer }
  const live = useOptionalRead<HistoryPage>(datacenter, 'history', { ...selection, before })
  return (
    <>
      <PageHeader title={texts.title} description={texts.help} />
      <Search key={`${service}/${node}`} datacenter={datacenter} selection={selection} />
      {live.unsupported ? (
        <Notice>{texts.unsupported}</Notice>
      ) : (
        <LiveValue live={live}>
          {(page) => <Timeline datacenter={datacenter} selection={selection} page={page} isLatest={before === ''} />}
        </LiveValue>
      )}
    </>
  )
}

function Search({ datacenter, selection }: { datacenter: string; selection: Selection }) {
  const texts = useHistoryTexts()
  const [service, setService] = useState(selection.service)
  const [node, setNode] = useState(selection.node)
  function submit(event: Event): void {
    event.preventDefault()
    navigate(linkTo(datacenter, ['history'], { ...selection, service: service.trim(), node: node.trim() }))
  }
  return (
    <form class="history-search" onSubmit={submit}>
      <TextField label={texts.service} value={service} onChange={setService} />
      <TextField label={texts.node} value={node} onChange={setNode} />
      <Button type="submit">{texts.show}</Button>
    </form>
  )
}

function Timeline(props: { datacenter: string; selection: Selection; page: HistoryPage; isLatest: boolean }) {
  const { datacenter, selection, page, isLatest } = props
  const texts = useHistoryTexts()
  const phases = startPhases(page.Events)
  const pageLink = (label: string, before?: string) => (
    <a class="button" href={linkTo(datacenter, ['history'], { ...selection, before })}>
      {label}
    </a>
  )
  return (
    <>
      {!page.Complete && <Notice>{texts.incomplete}</Notice>}
      {page.Events.length === 0 ? (
        <Empty icon={History} title={page.More ? texts.noneSoFar : texts.none} />
      ) : (
        <Card flush>
          <ol class="item-list" aria-label={texts.title}>
            {page.Events.map((event) => (
              <Row key={event.ID} datacenter={datacenter} event={event} phase={phases.get(event)} />
            )).reverse()}
          </ol>
        </Card>
      )}
      <div class="cluster">
        {!isLatest && pageLink(texts.latest)}
        {page.More && pageLink(texts.older, page.Before)}
        {page.Server && <span class="quiet small">{texts.recordedBy(page.Server)}</span>}
      </div>
    </>
  )
}

interface EventProps {
  event: HistoryEvent
  phase: StartPhase | undefined
}

function Row({ datacenter, event, phase }: EventProps & { datacenter: string }) {
  const texts = useHistoryTexts()
  const language = useLanguage()
  const timeText = (time: string) => new Date(time).toLocaleString(language)
  const { Type, Time, Node, ServiceName, ServiceID, PeerName: peer, Cause, Reason, Services, Since } = event
  const Author = shownAuthor(event.Author)
  const { CheckID, CheckName, Output, AccessorID, TokenDescription, CallerAddress, Repeats } = event
  const isRequested = Cause === '' || Cause === 'request' || Cause === 'unknown'
  const isOfName = isFailoverEvent(event)
  const tags = event.Tags?.join(', ')
  const details = [
    Type.startsWith('tag-') && tags,
    event.Target && texts.target(event.Target),
    Repeats > 0 && texts.flapping(Repeats + 1),
    Cause && (texts.causes[Cause] ?? Cause),
    Since && texts.since(timeText(Since)),
    Type.endsWith('-registered') && event.Address,
    (Type.startsWith('instance-') || isOfName) && tags && texts.tags(tags),
    Reason && (Author ? `${Author}: ${Reason}` : Reason),
    isRequested && event.Identity,
    isRequested &&
      AccessorID &&
      texts.token(TokenDescription && !event.Identity ? `${TokenDescription} (${AccessorID})` : AccessorID),
    CallerAddress && texts.from(CallerAddress),
    event.ReportedBy && texts.reported,
    Services.length > 0 &&
      texts.affects(Services.slice(0, SERVICES_NAMED_MAX).join(', '), Services.length - SERVICES_NAMED_MAX),
    ...(Type === 'health' || Type === 'check-removed' ? [CheckName || CheckID, Output] : []),
  ].filter(Boolean)
  const subject = ServiceID === '' && !isOfName ? { node: Node, peer } : { service: ServiceName, peer }
  return (
    <li class="history-event">
      <div class="catalog-heading">
        <time class="quiet small" dateTime={Time} title={Time}>
          {event.Approximate && '~'}
          {timeText(Time)}
        </time>
        <Action event={event} phase={phase} />
        {Type !== 'gap' && (
          <a href={linkTo(datacenter, ['history'], subject)}>{isOfName ? ServiceName : ServiceID || Node}</a>
        )}
        {ServiceID !== '' && <span class="quiet">{texts.onNode(Node)}</span>}
      </div>
      {details.length > 0 && <p class="quiet small">{details.join(' · ')}</p>}
    </li>
  )
}

function Action({ event: { Type, Status: status }, phase }: EventProps) {
  const texts = useHistoryTexts()
  if (Type !== 'health')
    return (
      <Status health={Type === 'gap' || Type === 'failover-started' ? 'warning' : 'none'}>
        {texts.types[Type] ?? Type}
      </Status>
    )
  if (phase !== undefined) return <ConditionStatus condition={phase === 'starting' ? phase : 'passing'} />
  if (status === 'critical' || status === 'warning') return <Status health={status} />
  return <Status health="passing">{texts.recovered}</Status>
}
