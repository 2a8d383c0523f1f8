/** The tabs of a peer: the services that it shares, those shared with it, and its servers. */

import { Download, Server, Upload } from 'lucide-preact'
import { useCallback, useMemo } from 'preact/hooks'
import type { Peering, UiService } from '../../../src/api/index.ts'
import { rankOfService } from '../../../src/api/overview/availability.ts'
import {
  Button,
  Card,
  type Column,
  Copy,
  Empty,
  Facts,
  LiveValue,
  NoMatch,
  RowName,
  SearchBox,
  Table,
  TagList,
  Toolbar,
  useCommonTexts,
  useFacets,
  useQuery,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { linkTo } from '../../router.ts'
import { settings } from '../../settings.ts'
import { AvailabilityStatus } from '../catalog/availability-status.tsx'
import { statusValuesOf, tagFacet } from '../catalog/filters.ts'
import { serviceLink } from '../catalog/links.ts'
import { HealthFilter, TagFilter, UnknownStatus } from '../catalog/parts.tsx'
import { availabilityOrStarting } from '../catalog/starting.ts'
import { writeAccess } from '../config/kinds.ts'
import { useMayWrite } from '../config/primary.tsx'
import { useTexts } from './texts.ts'

const EXPORTS = { kind: 'exported-services', name: 'default' }

export function Imports({ peering: { Name: peer, State } }: { peering: Peering }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const live = useLive<UiService[]>(`/v1/internal/ui/services?instance-health&brief&peer=${encodeURIComponent(peer)}`)
  const all = useMemo(() => (live.value ?? []).filter(({ Kind }) => Kind !== 'connect-proxy'), [live.value])
  const search = useQuery('filter').trim().toLowerCase()
  const isUnknown = State === 'FAILING'
  const facets = useMemo(
    () => ({
      status: { valuesOf: (service: UiService) => (isUnknown ? ['unknown'] : statusValuesOf(service)) },
      tag: tagFacet(({ Tags }: UiService) => Tags),
    }),
    [isUnknown],
  )
  const matches = useCallback(
    ({ Name, Tags }: UiService) => [Name, ...(Tags ?? [])].some((text) => text.toLowerCase().includes(search)),
    [search],
  )
  const { rows, counts } = useFacets(all, matches, facets)
  const columns: Column<UiService>[] = [
    {
      id: 'Name',
      header: common.service,
      sortBy: ({ Name }) => Name,
      cell: ({ Name }) => <RowName href={serviceLink(settings.datacenter, Name, peer)}>{Name}</RowName>,
    },
    {
      id: 'Status',
      header: common.health,
      show: 'always',
      width: '10rem',
      narrowWidth: '7.5rem',
      sortBy: rankOfService,
      cell: (each) =>
        isUnknown ? <UnknownStatus /> : <AvailabilityStatus availability={availabilityOrStarting(each)} />,
    },
    { id: 'instances', header: texts.instances, width: '7rem', cell: ({ InstanceCount }) => InstanceCount },
    { id: 'tags', header: common.tags, show: 'wide', cell: ({ Tags }) => <TagList tags={Tags} max={3} /> },
  ]
  return (
    <LiveValue live={live}>
      {() =>
        all.length === 0 ? (
          <Empty live={live} icon={Download} title={texts.noImports}>
            {texts.noImportsHelp}
          </Empty>
        ) : (
          <>
            <Toolbar count={[rows.length, all.length]}>
              <SearchBox placeholder={texts.serviceSearch} />
              <HealthFilter counts={counts.status} />
              <TagFilter counts={counts.tag} />
            </Toolbar>
            <Table
              label={texts.tabs['imported-services']}
              {...{ rows, columns }}
              keyOf={({ Name }) => Name}
              defaultSort="Status:asc"
              empty={<NoMatch />}
            />
          </>
        )
      }
    </LiveValue>
  )
}

export function Exports({ peering: { Name: peer } }: { peering: Peering }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { datacenter } = settings
  const live = useLive<{ Name: string }[]>(`/v1/internal/ui/exported-services?peer=${encodeURIComponent(peer)}`)
  const search = useQuery('filter').trim().toLowerCase()
  const rows = useMemo(
    () => (live.value ?? []).filter(({ Name }) => Name.toLowerCase().includes(search)),
    [live.value, search],
  )
  const edit = useMayWrite(writeAccess(EXPORTS)) && (
    <Button href={linkTo(datacenter, ['config', EXPORTS.kind, EXPORTS.name])}>{texts.editExports}</Button>
  )
  const columns: Column<{ Name: string }>[] = [
    {
      id: 'Name',
      header: common.service,
      sortBy: ({ Name }) => Name,
      cell: ({ Name }) => <RowName href={serviceLink(datacenter, Name)}>{Name}</RowName>,
    },
  ]
  return (
    <LiveValue live={live}>
      {({ length }) =>
        length === 0 ? (
          <Empty live={live} icon={Upload} title={texts.noExports} actions={edit}>
            {texts.noExportsHelp}
          </Empty>
        ) : (
          <>
            <Toolbar count={[rows.length, length]}>
              <SearchBox placeholder={common.name} />
              {edit}
            </Toolbar>
            <Table
              label={texts.tabs['exported-services']}
              {...{ rows, columns }}
              keyOf={({ Name }) => Name}
              defaultSort="Name:asc"
              empty={<NoMatch />}
            />
          </>
        )
      }
    </LiveValue>
  )
}

export function Addresses({ peering: { PeerServerAddresses = [], PeerServerName } }: { peering: Peering }) {
  const texts = useTexts()
  if (PeerServerAddresses.length === 0) {
    return (
      <Empty icon={Server} title={texts.noAddresses}>
        {texts.noAddressesHelp}
      </Empty>
    )
  }
  const addresses = PeerServerAddresses.map((address) => (
    <div key={address}>
      <Copy text={address} what={address} />
    </div>
  ))
  return (
    <Card>
      <Facts
        facts={[
          [texts.tabs.addresses, addresses],
          [texts.serverName, PeerServerName && <code key="name">{PeerServerName}</code>],
        ]}
      />
    </Card>
  )
}
