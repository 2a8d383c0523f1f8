/** Health checks with their definition and latest output, the failing ones first. */
import { HeartPulse } from 'lucide-preact'
import type { HealthCheck, Monitor } from '../../../src/api/index.ts'
import type { Failures } from '../../../src/api/overview/failures.ts'
import { conditionOf, HEALTHS, healthOfCheck } from '../../../src/api/overview/health.ts'
import {
  Badge,
  Button,
  Card,
  Copy,
  compareText,
  Empty,
  Facts,
  NoMatch,
  Notice,
  SortMenu,
  Toolbar,
  useCommonTexts,
  useFacets,
  useLimit,
  useQuery,
} from '../../components/kit/index.ts'
import { CHECK_SEARCH, typeOfCheck } from './filters.ts'
import { checkLink } from './links.ts'
import { IncompleteNotice, MonitorFacts, PausedNotice, useMonitors } from './monitors.tsx'
import {
  CheckOutput,
  ConditionStatus,
  HealthFilter,
  LIST_PARAMETERS,
  Search,
  Since,
  useOrders,
  useSearch,
  ValueFilter,
} from './parts.tsx'
import { conditionOrStarting } from './starting.ts'
import { useTexts } from './texts.ts'

/** Rows differ in height, so a long list is shown in parts instead of being virtualized. */
const PAGE_SIZE = 50

const FACETS = {
  status: { valuesOf: (check: HealthCheck) => [healthOfCheck(check)] },
  kind: { valuesOf: ({ ServiceID }: HealthCheck) => [ServiceID === '' ? 'node' : 'service'] },
  check: { valuesOf: (check: HealthCheck) => [typeOfCheck(check)] },
}

const ORDERS: Record<string, (a: HealthCheck, b: HealthCheck) => number> = {
  Status: (a, b) => HEALTHS.indexOf(healthOfCheck(a)) - HEALTHS.indexOf(healthOfCheck(b)),
  Name: (a, b) => compareText(a.Name, b.Name),
  Kind: (a, b) => Number(a.ServiceID !== '') - Number(b.ServiceID !== ''),
}

interface CheckListProps {
  datacenter: string
  checks: readonly HealthCheck[]
  failures: Failures
}

export function CheckList({ datacenter, checks, failures }: CheckListProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const [orderId = '', direction] = useQuery('sort').split(':')
  const { rows, counts } = useFacets(checks, useSearch(CHECK_SEARCH), FACETS)
  const orders = useOrders('Name')
  const [limit, setLimit] = useLimit(PAGE_SIZE)
  if (checks.length === 0) {
    return (
      <Empty icon={HeartPulse} title={texts.noChecks}>
        {texts.noChecksHelp}
      </Empty>
    )
  }
  const compare = ORDERS[Object.hasOwn(ORDERS, orderId) ? orderId : 'Status']!
  const shown = rows.toSorted((a, b) => (direction === 'desc' ? compare(b, a) : compare(a, b)) || ORDERS.Kind!(a, b))
  return (
    <>
      {conditionOf(checks) === 'unreachable' && (
        <Notice tone="critical" title={texts.agentDown}>
          {texts.agentDownHelp}
        </Notice>
      )}
      <Toolbar count={[shown.length, checks.length]}>
        <Search properties={CHECK_SEARCH} placeholder={texts.checkSearch} />
        <HealthFilter counts={counts.status} />
        <ValueFilter
          name="kind"
          label={texts.scope}
          counts={counts.kind}
          labelOf={(value) => (value === 'node' ? common.node : common.service)}
        />
        <ValueFilter name="check" label={texts.type} counts={counts.check} />
        <SortMenu options={[...orders, { value: 'Kind:asc', label: texts.orders.nodeChecksFirst }]} />
      </Toolbar>
      {shown.length === 0 ? (
        <NoMatch clears={LIST_PARAMETERS} />
      ) : (
        <VisibleChecks datacenter={datacenter} checks={shown.slice(0, limit)} failures={failures} />
      )}
      {shown.length > limit && (
        <div>
          <Button onClick={() => setLimit(limit + 4 * PAGE_SIZE)}>{texts.showMore(shown.length - limit)}</Button>
        </div>
      )}
    </>
  )
}

/** Monitors change every second. Reading them here spares the filtering and sorting of a large node's checks. */
function VisibleChecks({ datacenter, checks, failures }: CheckListProps) {
  const texts = useTexts()
  const { monitors, isIncomplete } = useMonitors(datacenter, checks)
  return (
    <>
      {monitors.size > 0 && <PausedNotice datacenter={datacenter} />}
      {isIncomplete && <IncompleteNotice />}
      <Card flush>
        <ul class="item-list" aria-label={texts.checks}>
          {checks.map((check) => (
            <Check
              key={check.CheckID}
              datacenter={datacenter}
              check={check}
              failures={failures}
              monitor={monitors.get(check.CheckID)}
            />
          ))}
        </ul>
      </Card>
    </>
  )
}

interface CheckProps {
  datacenter: string
  check: HealthCheck
  failures: Failures
  monitor: Monitor | undefined
}

function Check({ datacenter, check, failures, monitor }: CheckProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { Name, CheckID, ServiceID, Node, Notes, Output, Interval, Timeout, ExposedPort } = check
  const onset = failures.onset(failures.matching([check]))
  const type = typeOfCheck(check)
  return (
    <li class="catalog-check">
      <div class="catalog-heading">
        <ConditionStatus condition={conditionOrStarting([check])} isNode />
        <strong>{Name || CheckID}</strong>
        {type && <Badge title={texts.type}>{type}</Badge>}
        <Since onset={onset} />
      </div>
      <Facts
        inline
        facts={[
          [texts.checkId, <Copy text={CheckID} what={texts.checkId} />],
          [ServiceID ? texts.instance : common.node, <a href={checkLink(datacenter, check)}>{ServiceID || Node}</a>],
          [texts.interval, Interval !== '0s' && Interval],
          [texts.timeout, Timeout !== '0s' && Timeout],
          [texts.exposedPort, ExposedPort || undefined],
          [texts.notes, Notes],
        ]}
      />
      {monitor && <MonitorFacts monitor={monitor} />}
      {Output && <CheckOutput text={Output} copies />}
    </li>
  )
}
