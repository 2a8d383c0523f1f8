/** The services behind a gateway: the upstreams of an ingress or API gateway, and those linked to a terminating one. */
import { DoorOpen } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import type { GatewayServiceRow, UiService } from '../../../src/api/index.ts'
import { rankOfService } from '../../../src/api/overview/availability.ts'
import {
  Badge,
  Button,
  type Column,
  Copy,
  Empty,
  Filter,
  LiveValue,
  MoreFields,
  NoMatch,
  RowName,
  SearchBox,
  Status,
  Table,
  TagList,
  Toolbar,
  useCommonTexts,
  useQuery,
  useQueryList,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { linkTo } from '../../router.ts'
import { AvailabilityStatus } from '../catalog/availability-status.tsx'
import { serviceLink } from '../catalog/links.ts'
import type { ServiceTabProps } from '../catalog/service-props.ts'
import { availabilityOrStarting } from '../catalog/starting.ts'
import { unshownOfLinked } from './gateway-fields.ts'
import { Listeners } from './listeners.tsx'
import { useTexts } from './texts.ts'

export default function GatewayServices(props: ServiceTabProps) {
  const { route, name, kind } = props
  return kind === 'api-gateway' ? <Listeners datacenter={route.datacenter} name={name} /> : <Linked {...props} />
}

function Linked({ route: { datacenter }, name, kind }: ServiceTabProps) {
  const common = useCommonTexts()
  const all = useTexts()
  const texts = all.gateway
  const isIngress = kind === 'ingress-gateway'
  const suffix = `${encodeURIComponent(name)}?dc=${encodeURIComponent(datacenter)}`
  const live = useLive<UiService[]>(`/v1/internal/ui/gateway-services-nodes/${suffix}&instance-health`)
  const { value: mappings } = useLive<GatewayServiceRow[] | null>(`/v1/catalog/gateway-services/${suffix}`)
  const { value: config } = useLive<object>(`/v1/config/${kind}/${suffix}`)
  const mappingOf = useMemo(() => new Map(mappings?.map((each) => [each.Service.Name, each])), [mappings])
  const search = useQuery('filter').trim().toLowerCase()
  const states = useQueryList('instance')
  const rows = useMemo(
    () =>
      (live.value ?? []).filter(
        ({ Name, Tags, InstanceCount }) =>
          (states.length === 0 || states.includes(InstanceCount > 0 ? 'registered' : 'not-registered')) &&
          [Name, ...(Tags ?? [])].some((text) => text.toLowerCase().includes(search)),
      ),
    [live.value, search, states],
  )
  const columns: (Column<UiService> | false)[] = [
    {
      id: 'Name',
      header: common.service,
      sortBy: ({ Name }) => Name,
      cell: ({ Name, Tags, InstanceCount }) => (
        <RowName
          href={InstanceCount > 0 ? serviceLink(datacenter, Name) : linkTo(datacenter, ['routing-config', Name])}
          badges={mappingOf.get(Name)?.FromWildcard && <Badge>{texts.wildcard}</Badge>}
          detail={Tags && <TagList tags={Tags} max={3} />}
        >
          {Name}
        </RowName>
      ),
    },
    {
      id: 'Status',
      header: common.health,
      width: '10rem',
      sortBy: rankOfService,
      cell: (each) =>
        each.InstanceCount > 0 ? (
          <AvailabilityStatus availability={availabilityOrStarting(each)} />
        ) : (
          <Status health="none">{all.noInstances}</Status>
        ),
    },
    { id: 'instances', header: texts.instances, width: '7rem', cell: ({ InstanceCount }) => InstanceCount },
    isIngress && {
      id: 'protocol',
      header: all.protocol,
      width: '7rem',
      cell: ({ Name }) => mappingOf.get(Name)?.Protocol,
    },
    isIngress && {
      id: 'addresses',
      header: texts.addresses,
      width: '40%',
      cell: ({ GatewayConfig }) =>
        GatewayConfig.Addresses?.map((address) => (
          <div key={address}>
            <Copy text={address} what={address} />
          </div>
        )),
    },
    !isIngress && {
      id: 'tls',
      header: texts.tls,
      width: '35%',
      cell({ Name }) {
        const { CAFile, CertFile, SNI } = mappingOf.get(Name) ?? {}
        if (!mappingOf.has(Name)) return null
        return CAFile ? [CertFile ? 'mTLS' : 'TLS', SNI && `SNI ${SNI}`].filter(Boolean).join(' · ') : texts.plaintext
      },
    },
  ]
  const entry = <Button href={linkTo(datacenter, ['config', kind, name])}>{texts.edit}</Button>
  return (
    <LiveValue live={live}>
      {({ length }) =>
        length === 0 ? (
          <Empty live={live} icon={DoorOpen} title={texts.none} actions={entry}>
            {texts.noneHelp(kind)}
          </Empty>
        ) : (
          <>
            <Toolbar count={[rows.length, length]}>
              <SearchBox placeholder={texts.searchHelp} />
              <Filter
                name="instance"
                label={texts.instances}
                options={[
                  { value: 'registered', label: texts.registered },
                  { value: 'not-registered', label: texts.notRegistered },
                ]}
              />
              {entry}
            </Toolbar>
            <Table
              label={isIngress ? texts.upstreams : texts.linked}
              rows={rows}
              columns={columns}
              keyOf={({ Name }) => Name}
              defaultSort="Status:asc"
              wrap
              empty={<NoMatch />}
            />
            <MoreFields names={unshownOfLinked(config)} />
            {live.filtered && <p class="quiet small">{common.filtered}</p>}
          </>
        )
      }
    </LiveValue>
  )
}
