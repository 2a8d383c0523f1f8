/** The pages that the sidebar and the search offer. */
import {
  ArrowRightLeft,
  Boxes,
  Database,
  FileCog,
  Fingerprint,
  FolderTree,
  Gauge,
  Handshake,
  History,
  KeyRound,
  Radar,
  ScrollText,
  Server,
  Users,
} from 'lucide-preact'
import type { IconType } from '../components/kit/index.ts'
import { settings } from '../settings.ts'
import type { useTexts } from './texts.ts'

type Texts = ReturnType<typeof useTexts>

export interface Link {
  text: keyof Texts['links']
  /** The path after the datacenter. */
  path: string
  icon: IconType
  /** Other paths that belong to this entry. */
  also?: readonly string[]
}

const ALL_GROUPS: readonly { text?: keyof Texts['groups']; links: readonly Link[] }[] = [
  {
    links: [
      { text: 'overview', path: 'overview', icon: Gauge },
      { text: 'services', path: 'services', icon: Boxes, also: ['routing-config'] },
      { text: 'nodes', path: 'nodes', icon: Server, also: ['sessions'] },
      { text: 'history', path: 'history', icon: History },
      { text: 'kv', path: 'kv', icon: FolderTree },
      { text: 'queries', path: 'queries', icon: Radar },
      { text: 'servers', path: 'overview/server-status', icon: Database },
    ],
  },
  {
    text: 'mesh',
    links: [
      { text: 'intentions', path: 'intentions', icon: ArrowRightLeft },
      { text: 'config', path: 'config', icon: FileCog },
      { text: 'peers', path: 'peers', icon: Handshake },
    ],
  },
  {
    text: 'acl',
    links: [
      { text: 'tokens', path: 'acls/tokens', icon: KeyRound, also: ['acls'] },
      { text: 'policies', path: 'acls/policies', icon: ScrollText },
      { text: 'roles', path: 'acls/roles', icon: Users },
      { text: 'authMethods', path: 'acls/auth-methods', icon: Fingerprint, also: ['acls/binding-rules'] },
    ],
  },
]

/** These pages describe running servers. */
const HIDDEN: readonly Link['text'][] = settings.snapshot ? ['overview', 'history', 'servers'] : []

export const LINK_GROUPS = ALL_GROUPS.map((group) => ({
  ...group,
  links: group.links.filter(({ text }) => !HIDDEN.includes(text)),
}))

export const LINKS = LINK_GROUPS.flatMap(({ links }) => links)

export const HOME_PATH = LINKS[0]!.path

/** The entry with the longest path that `segments` start with. */
export function linkOf(segments: readonly string[]): Link | undefined {
  const owner = (start: string) => LINKS.find(({ path, also }) => path === start || also?.includes(start))
  return owner(segments.slice(0, 2).join('/')) ?? owner(segments[0] ?? '')
}
