/** Shows the availability of a service, and how many of its instances are healthy. */
import { Wrench } from 'lucide-preact'
import { type Availability, type InstanceHealth, isOutage, totalOf } from '../../../src/api/overview/availability.ts'
import { Badge, HEALTH_ICONS, Status } from '../../components/kit/index.ts'
import { usePartTexts } from './part-texts.ts'
import { ConditionStatus } from './parts.tsx'

export function AvailabilityStatus({
  availability,
  compact,
}: {
  availability: Availability | 'starting'
  compact?: boolean
}) {
  const texts = usePartTexts()
  if (!isOutage(availability)) return <ConditionStatus condition={availability} compact={compact} />
  return (
    <Status
      health="critical"
      icon={availability === 'down' ? undefined : HEALTH_ICONS.warning}
      title={availability === 'sidecars' && !compact ? texts.sidecarsHelp : undefined}
      compact={compact}
    >
      {texts[availability]}
    </Status>
  )
}

export function HealthyCount({ counts }: { counts: InstanceHealth }) {
  const texts = usePartTexts()
  return <span class="quiet">{texts.healthyOf(counts.Passing, totalOf(counts))}</span>
}

/** For a service that is partly in maintenance. */
export function MaintenanceBadge({ counts }: { counts: InstanceHealth | undefined }) {
  const texts = usePartTexts()
  if (!counts?.Maintenance || counts.Maintenance === totalOf(counts)) return null
  return <Badge icon={Wrench}>{texts.inMaintenance(counts.Maintenance)}</Badge>
}
