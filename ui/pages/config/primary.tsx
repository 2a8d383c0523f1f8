/**
 * Config entries, and so intentions, are written in the primary datacenter whichever one is on screen. A replicated copy
 * has other indexes, so editors also read, and check permissions, there.
 */
import type { AclAccess, ConfigEntries } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { defineTexts, Notice } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermissions } from '../../permissions.ts'
import { settings } from '../../settings.ts'

/** With more services than this, checking each costs more than a Create button that may lead to a refusal. */
const NAMES_CHECKED_MAX = 60

const useTexts = defineTexts({
  en: {
    notice: (name: string) => `Changes are written in the primary datacenter, ${name}, and replicated from there.`,
  },
  'zh-CN': { notice: (name) => `更改会写入主数据中心 ${name}，再从那里复制。` },
})

export const primaryConfig = (): ConfigEntries => agentOf(settings.primaryDatacenter).config

export function PrimaryNotice({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  return datacenter === settings.primaryDatacenter ? null : <Notice>{texts.notice(settings.primaryDatacenter)}</Notice>
}

/** @returns undefined until it is known; false without an `access` */
export function useMayWrite(access: AclAccess | undefined): boolean | undefined {
  const [allowed] = usePermissions(settings.primaryDatacenter, access ? [access] : [])
  return access !== undefined && allowed
}

export const intentionAccess = (Segment: string): AclAccess => ({ Resource: 'intention', Access: 'write', Segment })

/** The local services that the token may see, without sidecar proxies. */
export function useServiceNames(datacenter: string): string[] {
  const { value = {} } = useLive<Record<string, unknown>>(`/v1/catalog/services?dc=${encodeURIComponent(datacenter)}`)
  return Object.keys(value).filter((name) => !name.endsWith('-sidecar-proxy'))
}

/**
 * Whether to offer creating something. The API cannot say whether a token may write any name, so the known ones are tried.
 * @param names those that are in use besides the services'
 */
export function useMayCreate(datacenter: string, resources: readonly string[], names: readonly string[]): boolean {
  const all = [...new Set(['', ...useServiceNames(datacenter), ...names])]
  const accesses = resources.flatMap((Resource) =>
    all
      .slice(0, Resource === 'mesh' ? 1 : NAMES_CHECKED_MAX)
      .map((Segment) => ({ Resource, Access: 'write', Segment })),
  )
  return usePermissions(settings.primaryDatacenter, accesses).includes(true) || all.length > NAMES_CHECKED_MAX
}
