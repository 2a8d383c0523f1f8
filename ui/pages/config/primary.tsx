/**
 * Config entries, and so intentions, are written in the primary of the datacenter on screen. A replicated copy
 * has other indexes, so editors also read, and check permissions, there.
 */
import { useContext } from 'preact/hooks'
import type { AclAccess, ConfigEntries } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { defineTexts, Notice, RouteContext } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermissions } from '../../permissions.ts'
import { primaryOf, usePrimary } from '../../primary.ts'
import { settings } from '../../settings.ts'

/** With more services than this, checking each costs more than a Create button that may lead to a refusal. */
const NAMES_CHECKED_MAX = 60

const useTexts = defineTexts({
  en: {
    notice: (name: string) => `Changes are written in the primary datacenter, ${name}, and replicated from there.`,
    unrelated: (name: string) =>
      `Nothing was written: this agent is not known to share a primary datacenter with ${name}. Use the UI of an agent in ${name}.`,
  },
  'zh-CN': {
    notice: (name) => `更改会写入主数据中心 ${name}，再从那里复制。`,
    unrelated: (name) => `未写入任何内容：无法确认此代理与 ${name} 使用同一主数据中心。请使用 ${name} 中代理的界面。`,
  },
})

/** An agent writes config entries and declarations in its own primary, whatever `?dc` says. @throws Error for any other */
export async function requireSharedPrimary(datacenter: string): Promise<void> {
  if ((await primaryOf(datacenter)) !== (await primaryOf(settings.datacenter)))
    throw new Error(useTexts.current().unrelated(datacenter))
}

export async function primaryConfig(datacenter: string): Promise<ConfigEntries> {
  const { config } = agentOf(await primaryOf(datacenter))
  const guarded =
    <A extends unknown[], R>(write: (...args: A) => Promise<R>) =>
    async (...args: A) => {
      await requireSharedPrimary(datacenter)
      return write(...args)
    }
  return { ...config, set: guarded(config.set), delete: guarded(config.delete) }
}

export function PrimaryNotice({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const primary = usePrimary(datacenter) ?? datacenter
  return primary === datacenter ? null : <Notice>{texts.notice(primary)}</Notice>
}

function usePrimaryPermissions(datacenter: string, accesses: readonly AclAccess[]): (boolean | undefined)[] {
  const primary = usePrimary(datacenter)
  return usePermissions(primary ?? datacenter, primary === undefined && settings.acl ? [] : accesses)
}

/** @returns undefined until it is known; false without an `access` */
export function useMayWrite(access: AclAccess | undefined): boolean | undefined {
  const [allowed] = usePrimaryPermissions(useContext(RouteContext).datacenter, access ? [access] : [])
  return access !== undefined && allowed
}

export const intentionAccess = (Segment: string): AclAccess => ({ Resource: 'intention', Access: 'write', Segment })

/** The local services that the token may see, without sidecar proxies. */
export function useServiceNames(datacenter: string): string[] {
  const { value = {} } = useLive<Record<string, unknown>>(`/v1/catalog/services?dc=${encodeURIComponent(datacenter)}`)
  return Object.keys(value).filter((name) => !name.endsWith('-sidecar-proxy'))
}

/**
 * Whether to offer creating something. The API cannot say whether a token may write any name, so the known ones are
 * tried.
 * @param names those that are in use besides the services'
 */
export function useMayCreate(datacenter: string, resources: readonly string[], names: readonly string[]): boolean {
  const all = [...new Set(['', ...useServiceNames(datacenter), ...names])]
  const accesses = resources.flatMap((Resource) =>
    all
      .slice(0, Resource === 'mesh' ? 1 : NAMES_CHECKED_MAX)
      .map((Segment) => ({ Resource, Access: 'write', Segment })),
  )
  return usePrimaryPermissions(datacenter, accesses).includes(true) || all.length > NAMES_CHECKED_MAX
}
