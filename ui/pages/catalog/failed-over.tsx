/** Reads the declared failovers, and marks the names that another datacenter answers. */
import { Split } from 'lucide-preact'
import type { ListedFailover } from '../../../src/api/index.ts'
import { Badge, NameList, Notice, useCommonTexts } from '../../components/kit/index.ts'
import { useFailoverTexts } from './failover-texts.ts'
import { serviceLink } from './links.ts'
import { type OptionalLive, useOptionalRead } from './reads.ts'

/** @param service undefined to read nothing; "" for all */
export function useFailovers(datacenter: string, service: string | undefined): OptionalLive<ListedFailover[]> {
  return useOptionalRead(datacenter, service === undefined ? undefined : 'failovers', { service })
}

interface Props {
  failover: ListedFailover | undefined
}

export function FailedOverBadge({ failover }: Props) {
  const texts = useFailoverTexts()
  const common = useCommonTexts()
  if (!failover?.FailedOver.length) return null
  const label = texts.badge([...new Set(failover.FailedOver.map((each) => each.Datacenter))].join(common.separator))
  return (
    <Badge tone="warning" icon={Split} title={label}>
      {label}
    </Badge>
  )
}

export function FailedOverNotice({ failover }: Props) {
  const texts = useFailoverTexts()
  if (!failover?.FailedOver.length) return null
  return (
    <Notice tone="warning" title={texts.failedOver}>
      {failover.FailedOver.map(({ Tag, Datacenter, OnlyPassing }) => (
        <p key={`${Tag}/${Datacenter}/${OnlyPassing}`}>
          {Tag === '' ? texts.plainName : texts.taggedName(Tag)}{' '}
          <a href={serviceLink(Datacenter, failover.Service)}>{Datacenter}</a> {OnlyPassing && texts.onlyPassing}
        </p>
      ))}
    </Notice>
  )
}

/** For the names that the list of services lacks, since they have no instance here. */
export function AbsentFailovers({ datacenter, failovers }: { datacenter: string; failovers: ListedFailover[] }) {
  const texts = useFailoverTexts()
  if (failovers.length === 0) return null
  const show = (failover: ListedFailover) => (
    <span class="catalog-heading">
      <a href={serviceLink(datacenter, failover.Service)}>{failover.Service}</a>
      <FailedOverBadge failover={failover} />
    </span>
  )
  return (
    <Notice tone="warning">
      <NameList title={texts.absent} items={failovers} show={show} />
    </Notice>
  )
}
