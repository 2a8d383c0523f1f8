/** Prepared queries: `queries` lists them, `queries/new` (or `create`) creates one, and `queries/ID` edits one. */
import { DatabaseSearch, Plus } from 'lucide-preact'
import type { PreparedQuery } from '../../../src/api/index.ts'
import {
  Badge,
  Button,
  Empty,
  LiveValue,
  NoMatch,
  PageHeader,
  RowName,
  SearchBox,
  Table,
  Toolbar,
  useCommonTexts,
  useQuery,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, type Route } from '../../router.ts'
import { QueryPage } from './query.tsx'
import { useTexts } from './texts.ts'

export default function Queries({ route: { datacenter, path } }: { route: Route }) {
  const [, id] = path
  if (!id) return <QueryList datacenter={datacenter} />
  return (
    <QueryPage
      key={`${datacenter}/${id}`}
      datacenter={datacenter}
      id={id === 'new' || id === 'create' ? undefined : id}
    />
  )
}

function QueryList({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const live = useLive<PreparedQuery[]>(`/v1/query?dc=${encodeURIComponent(datacenter)}`)
  const mayWrite = usePermission(datacenter, 'query', 'write')
  const filter = useQuery('filter').toLowerCase()
  const all = live.value ?? []
  const rows = all.filter(({ ID, Name, Service }) =>
    [ID, Name, Service.Service].join('\n').toLowerCase().includes(filter),
  )
  const create = mayWrite && (
    <Button kind="primary" icon={Plus} href={linkTo(datacenter, ['queries', 'new'])}>
      {common.create}
    </Button>
  )
  const failoverOf = ({ Service: { Failover } }: PreparedQuery) =>
    [
      Failover?.NearestN ? texts.nearest(Failover.NearestN) : '',
      ...(Failover?.Datacenters ?? []),
      ...(Failover?.Targets ?? []).map(({ Peer, Datacenter }) => Peer || Datacenter),
    ]
      .filter(Boolean)
      .join(', ')
  const nameOf = ({ ID, Name, Template }: PreparedQuery) => (
    <RowName href={linkTo(datacenter, ['queries', ID!])} badges={Template?.Type && <Badge>{texts.template}</Badge>}>
      {Name || ID}
    </RowName>
  )
  return (
    <>
      <PageHeader title={texts.title} actions={create} />
      <LiveValue live={live}>
        {() =>
          all.length === 0 ? (
            <Empty live={live} icon={DatabaseSearch} title={texts.none}>
              {texts.noneHelp}
            </Empty>
          ) : (
            <>
              <Toolbar count={[rows.length, all.length]}>
                <SearchBox placeholder={texts.searchHelp} />
              </Toolbar>
              <Table
                label={texts.title}
                rows={rows}
                keyOf={({ ID }) => ID!}
                defaultSort="Name:asc"
                empty={<NoMatch />}
                columns={[
                  { id: 'Name', header: common.name, sortBy: ({ ID, Name }) => Name || ID!, cell: nameOf },
                  {
                    id: 'Service',
                    header: common.service,
                    sortBy: ({ Service }) => Service.Service,
                    cell: ({ Service }) => Service.Service,
                  },
                  { id: 'Failover', header: texts.failover, cell: failoverOf },
                  { id: 'TTL', header: 'DNS TTL', width: '7rem', show: 'wide', cell: ({ DNS }) => DNS?.TTL },
                ]}
              />
            </>
          )
        }
      </LiveValue>
    </>
  )
}
