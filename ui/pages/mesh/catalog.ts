/** The health of a service, and the link to its page. */
import type { UiService } from '../../../src/api/index.ts'
import type { Health } from '../../components/kit/index.ts'
import { linkTo } from '../../router.ts'

export function healthOfService({ ChecksCritical, ChecksWarning, ChecksPassing }: UiService): Health {
  return ChecksCritical > 0 ? 'critical' : ChecksWarning > 0 ? 'warning' : ChecksPassing > 0 ? 'passing' : 'none'
}

export const serviceLink = (datacenter: string, name: string, peer?: string): string =>
  linkTo(datacenter, ['services', name], { peer })
