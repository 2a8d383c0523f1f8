/** The table of intentions with its search and filters, for the whole datacenter or for one service. */
import { ArrowRightLeft, Network, Trash2 } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useContext, useMemo } from 'preact/hooks'
import type { Intention } from '../../../src/api/index.ts'
import {
  Badge,
  Button,
  type Column,
  Empty,
  Filter,
  LiveValue,
  NoMatch,
  RouteContext,
  RowName,
  SearchBox,
  SortMenu,
  Table,
  Toolbar,
  useCommonTexts,
  useQuery,
  useQueryList,
} from '../../components/kit/index.ts'
import { type Live, useLive } from '../../live.ts'
import { intentionAccess, useMayWrite } from '../config/primary.tsx'
import { AccessBadge, jwtLabel, nameLabel, originLabel, pairLabel } from './labels.tsx'
import { ACCESSES, accessOf, concerns, idOf, pairOf } from './model.ts'
import { removeIntention } from './remove.tsx'
import { useTexts } from './texts.ts'

/** The value of the `cluster` filter for local sources. No peer can have this name. */
const LOCAL = '_local'
const ACCESS_ORDER = { allow: 0, 'app-aware': 1, deny: 2 }

export function useIntentions(datacenter: string): Live<Intention[]> {
  return useLive(`/v1/connect/intentions?dc=${encodeURIComponent(datacenter)}`)
}

interface ListProps {
  live: Live<Intention[]>
  /** Shows only the intentions that concern this service. */
  service?: string | undefined
  /** Shows only the intentions to these services. Memoize it. */
  destinations?: readonly string[] | undefined
  linkOf(id: string): string
  /** The Create button, if it is not in the page's header. */
  action?: ComponentChildren
}

export function IntentionList(props: ListProps) {
  return <LiveValue live={props.live}>{(all) => <Loaded {...props} all={all} />}</LiveValue>
}

function Loaded({ live, all, service, destinations, linkOf, action }: ListProps & { all: readonly Intention[] }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const search = useQuery('filter').trim().toLowerCase()
  const [accesses, clusters, directions] = [useQueryList('access'), useQueryList('cluster'), useQueryList('direction')]
  const directionsOf = (each: Intention) => [
    ...(concerns(each, service!, 'destination') ? ['inbound'] : []),
    ...(concerns(each, service!, 'source') ? ['outbound'] : []),
  ]
  const own = useMemo(() => {
    if (service !== undefined) return all.filter((each) => directionsOf(each).length > 0)
    return all.filter((each) => destinations?.some((name) => concerns(each, name, 'destination')) ?? true)
  }, [all, service, destinations])
  const rows = useMemo(() => {
    const admits = (wanted: readonly string[], values: string[]) =>
      wanted.length === 0 || values.some((value) => wanted.includes(value))
    return own.filter(
      (each) =>
        admits(accesses, [accessOf(each)]) &&
        admits(clusters, [each.SourcePeer || LOCAL]) &&
        (service === undefined || admits(directions, directionsOf(each))) &&
        [each.SourceName, each.DestinationName, each.SourcePeer, each.Description].some((text) =>
          text?.toLowerCase().includes(search),
        ),
    )
  }, [own, search, accesses, clusters, directions])
  const peers = useMemo(() => [...new Set(own.flatMap(({ SourcePeer }) => SourcePeer || []))].sort(), [own])

  if (own.length === 0) {
    return (
      // The read covers all services, so it is filtered for any token that may create intentions for only this one.
      <Empty live={action ? undefined : live} icon={ArrowRightLeft} title={texts.none} actions={action}>
        {texts.noneHelp} {live.filtered && common.filtered}
      </Empty>
    )
  }
  const columns: Column<Intention>[] = [
    {
      id: 'SourceName',
      header: texts.source,
      sortBy: (each) => each.SourceName,
      cell(each) {
        const origin = originLabel(pairOf(each))
        return (
          <RowName href={linkOf(idOf(pairOf(each)))} detail={origin && <Badge icon={Network}>{origin}</Badge>}>
            {nameLabel(each.SourceName)}
            <span class="unseen">{`${origin && ` (${origin})`} → ${nameLabel(each.DestinationName)}`}</span>
          </RowName>
        )
      },
    },
    {
      id: 'Action',
      header: texts.action,
      show: 'always',
      width: '12rem',
      narrowWidth: '7.25rem',
      sortBy: (each) => ACCESS_ORDER[accessOf(each)],
      cell: (each) => (
        <>
          <AccessBadge access={accessOf(each)} /> {jwtLabel(each.JWT) && <Badge title={jwtLabel(each.JWT)}>JWT</Badge>}
        </>
      ),
    },
    {
      id: 'DestinationName',
      header: texts.destination,
      show: 'always',
      sortBy: (each) => each.DestinationName,
      cell: (each) => <span title={each.DestinationName}>{nameLabel(each.DestinationName)}</span>,
    },
    {
      id: 'Description',
      header: common.description,
      show: 'wide',
      cell: ({ Description }) => (
        <span class="quiet" title={Description}>
          {Description}
        </span>
      ),
    },
    {
      id: 'Precedence',
      header: texts.precedence,
      width: '8rem',
      align: 'end',
      sortBy: (each) => each.Precedence,
      cell: (each) => each.Precedence,
    },
    {
      id: 'delete',
      header: common.actions,
      hideHeader: true,
      width: '3.5rem',
      align: 'end',
      cell: (each) => <DeleteButton intention={each} all={all} />,
    },
  ]
  return (
    <>
      <Toolbar count={[rows.length, own.length]}>
        <SearchBox placeholder={texts.searchHelp} />
        <Filter
          name="access"
          label={texts.action}
          options={ACCESSES.map((value) => ({ value, label: texts.accesses[value] }))}
        />
        {service !== undefined && (
          <Filter
            name="direction"
            label={texts.direction}
            options={(['inbound', 'outbound'] as const).map((value) => ({ value, label: texts[value] }))}
          />
        )}
        <Filter
          name="cluster"
          label={texts.origin}
          options={
            peers.length === 0
              ? []
              : [{ value: LOCAL, label: texts.local }, ...peers.map((value) => ({ value, label: texts.peer(value) }))]
          }
        />
        <SortMenu options={Object.entries(texts.orders).map(([value, label]) => ({ value, label }))} />
        {action}
      </Toolbar>
      <Table
        label={texts.title}
        rows={rows}
        columns={columns}
        keyOf={(each) => idOf(pairOf(each))}
        defaultSort="Precedence:desc"
        tall={peers.length > 0}
        empty={<NoMatch />}
      />
      {live.filtered && <p class="quiet small">{common.filtered}</p>}
    </>
  )
}

function DeleteButton({ intention, all }: { intention: Intention; all: readonly Intention[] }) {
  const texts = useTexts()
  const pair = pairOf(intention)
  const { datacenter } = useContext(RouteContext)
  if (!useMayWrite(intentionAccess(pair.destination))) return null
  return (
    <Button
      kind="ghost"
      small
      icon={Trash2}
      label={texts.deleteLabel(pairLabel(pair))}
      onClick={() => removeIntention(datacenter, pair, intention, all)}
    />
  )
}
