/** What the catalog's pages share: badges, statuses, the time of a failure, and the controls of their lists. */
import { DoorOpen, Handshake, Hourglass, Import, Unplug, Waypoints, Wrench } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import type { Onset } from '../../../src/api/overview/failures.ts'
import type { Condition, Counts } from '../../../src/api/overview/health.ts'
import {
  Badge,
  Card,
  Copy,
  compareText,
  Facts,
  Filter,
  RelativeTime,
  SearchBox,
  Status,
  type Tally,
  useCommonTexts,
  useQuery,
  useQueryList,
} from '../../components/kit/index.ts'
import type { Live } from '../../live.ts'
import { type Searchable, searcher } from './filters.ts'
import { usePartTexts } from './part-texts.ts'

interface ConditionProps {
  condition: Condition | 'starting'
  /** Whether an unreachable node is the subject itself, and not what an instance runs on. */
  isNode?: boolean
  compact?: boolean | 'narrow'
}

export function ConditionStatus({ condition, isNode, compact }: ConditionProps) {
  const texts = usePartTexts()
  if (condition === 'starting') {
    return (
      <Status health="none" icon={Hourglass} compact={compact} title={texts.startingHelp}>
        {texts.starting}
      </Status>
    )
  }
  if (condition !== 'unreachable' && condition !== 'maintenance') return <Status health={condition} compact={compact} />
  const isDown = condition === 'unreachable'
  return (
    <Status health={isDown ? 'critical' : 'none'} icon={isDown ? Unplug : Wrench} compact={compact}>
      {isDown ? (isNode ? texts.unreachable : texts.nodeDown) : texts.maintenance}
    </Status>
  )
}

export function toneOf(condition: Condition | 'starting'): 'critical' | 'warning' | undefined {
  if (condition === 'warning') return 'warning'
  return condition === 'critical' || condition === 'unreachable' ? 'critical' : undefined
}

export function CheckCounts({ counts: { passing, warning, critical } }: { counts: Counts }) {
  const texts = usePartTexts()
  const all = passing + warning + critical
  if (all === 0) return null
  return <span class="quiet">{passing === all ? texts.allPassing(all) : texts.failingOf(all - passing, all)}</span>
}

export function Since({ onset }: { onset: Onset | undefined }) {
  const texts = usePartTexts()
  if (onset === undefined) return null
  return (
    <span class="catalog-since">
      <RelativeTime time={onset.Time} />
      {!onset.Exact && <span title={texts.orEarlierHelp}>{texts.orEarlier}</span>}
    </span>
  )
}

export function PeerBadge({ peer }: { peer: string | undefined }) {
  const texts = usePartTexts()
  return peer ? (
    <Badge tone="accent" icon={Handshake}>
      {texts.fromPeer(peer)}
    </Badge>
  ) : null
}

interface ServiceBadgesProps {
  kind: string | undefined
  mesh?: 'proxy' | 'native' | 'gateway' | undefined
  sources?: readonly (string | undefined)[] | null
  peer?: string | undefined
}

export function ServiceBadges({ kind, mesh, sources, peer }: ServiceBadgesProps) {
  const texts = usePartTexts()
  return (
    <>
      <PeerBadge peer={peer} />
      {kind && <Badge icon={kind === 'connect-proxy' ? Waypoints : DoorOpen}>{kindLabel(kind)}</Badge>}
      {!kind && mesh && (
        <Badge icon={Waypoints} title={texts.meshHelp[mesh]}>
          {texts.mesh[mesh]}
        </Badge>
      )}
      {[...new Set(sources)].map(
        (source) =>
          source && (
            <Badge key={source} icon={Import} title={texts.registeredBy(sourceLabel(source))}>
              {sourceLabel(source)}
            </Badge>
          ),
      )}
    </>
  )
}

/** Looks up text that users choose, such as `constructor`. */
const labelIn = (labels: Readonly<Record<string, string>>, name: string) =>
  Object.hasOwn(labels, name) ? labels[name]! : name

const SOURCES = { kubernetes: 'Kubernetes', nomad: 'Nomad', terraform: 'Terraform', vault: 'Vault', aws: 'AWS' }
const sourceLabel = (source: string) => labelIn(SOURCES, source)
export const kindLabel = (kind: string): string => labelIn(usePartTexts.current().kinds, kind)

/** The health of what was imported through a peering that is failing. */
export function UnknownStatus() {
  const texts = usePartTexts()
  return (
    <Status health="none" title={texts.unknownHelp}>
      {texts.unknown}
    </Status>
  )
}

export function useSearch<T>(properties: Searchable<T>): (row: T) => boolean {
  const text = useQuery('filter')
  const wanted = useQueryList('searchproperty')
  return useMemo(() => searcher(properties, text, wanted), [properties, text, wanted])
}

/** The search box, and while it has text or a restriction, the menu of properties to search. */
export function Search<T>({ properties, placeholder }: { properties: Searchable<T>; placeholder: string }) {
  const texts = usePartTexts()
  const isUsed = useQuery('filter') + useQuery('searchproperty') !== ''
  const options = Object.keys(properties).map((value) => ({ value, label: labelIn(texts.properties, value) }))
  return (
    <>
      <SearchBox placeholder={placeholder} />
      {isUsed && <Filter name="searchproperty" label={texts.searchIn} options={options} />}
    </>
  )
}

/** @param counts by `status` value. The rarer ones are offered only if a row has them. */
export function HealthFilter({ counts }: { counts: Tally }) {
  const texts = usePartTexts()
  const common = useCommonTexts()
  const labels = {
    ...(counts.has('unreachable') && { unreachable: <ConditionStatus condition="unreachable" isNode /> }),
    critical: <Status health="critical" />,
    warning: <Status health="warning" />,
    passing: <Status health="passing" />,
    ...(counts.has('maintenance') && { maintenance: <ConditionStatus condition="maintenance" /> }),
    ...(counts.has('empty') && { empty: <Status health="none" /> }),
    ...(counts.has('unknown') && { unknown: <Status health="none">{texts.unknown}</Status> }),
  }
  const options = Object.entries(labels).map(([value, label]) => ({ value, label, count: counts.get(value) ?? 0 }))
  return <Filter name="status" label={common.health} options={options} />
}

interface ValueFilterProps {
  name: string
  label: string
  counts: Tally
  labelOf?(value: string): string
}

/** Offers the values that occur, if there is a choice. */
export function ValueFilter({ name, label, counts, labelOf = String }: ValueFilterProps) {
  const isUsed = useQuery(name) !== ''
  if (counts.size < 2 && !isUsed) return null
  const values = [...counts.keys()].filter(Boolean)
  const options = values.map((value) => ({ value, label: labelOf(value), count: counts.get(value) }))
  return <Filter sorts name={name} label={label} options={options} />
}

export function TagFilter({ counts }: { counts: Tally }) {
  const options = [...counts].flatMap(([value, count]) => (value === '' ? [] : { value, label: value, count }))
  return <Filter sorts name="tag" label={useCommonTexts().tags} options={options} />
}

export function SourceFilter({ counts }: { counts: Tally }) {
  const texts = usePartTexts()
  const labelOf = (source: string) => (source === 'consul' ? texts.directSource : sourceLabel(source))
  return <ValueFilter name="source" label={texts.source} counts={counts} labelOf={labelOf} />
}

/** The orders that every list offers. @param name the ID of its name column */
export function useOrders(name: string): { value: string; label: string }[] {
  const { orders } = usePartTexts()
  return [
    { value: 'Status:asc', label: orders.unhealthyFirst },
    { value: 'Status:desc', label: orders.healthyFirst },
    { value: `${name}:asc`, label: orders.nameAscending },
    { value: `${name}:desc`, label: orders.nameDescending },
  ]
}

export function HiddenNotice({ live, ofInstances }: { live: Live<unknown>; ofInstances?: boolean }) {
  const texts = usePartTexts()
  const common = useCommonTexts()
  return live.filtered ? (
    <p class="quiet small">
      {common.filtered} {ofInstances && texts.instanceRules}
    </p>
  ) : null
}

/** What "Clear filters" removes. `peer` names the page, and stays. */
export const LIST_PARAMETERS = ['filter', 'searchproperty', 'status', 'source', 'kind', 'check', 'tag']

export function CheckOutput({ text, copies }: { text: string; copies?: boolean }) {
  const texts = usePartTexts()
  return (
    <div class="catalog-output">
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: long output scrolls, also by keyboard */}
      <pre tabIndex={0}>{text.trim()}</pre>
      {copies && (
        <Copy text={text} what={texts.output}>
          {null}
        </Copy>
      )}
    </div>
  )
}

/** Name-value pairs, sorted by name. */
export function MetaCard({ title, meta }: { title: string; meta: Readonly<Record<string, string>> | null }) {
  const common = useCommonTexts()
  const pairs = Object.entries(meta ?? {}).sort(([a], [b]) => compareText(a, b))
  return (
    <Card title={title}>
      {pairs.length === 0 && <p class="quiet">{common.none}</p>}
      <Facts facts={pairs.map(([name, value]) => [name, <code>{value || '""'}</code>] as const)} />
    </Card>
  )
}
