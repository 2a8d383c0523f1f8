/** Parts that the KV pages share. */

import { Notice } from '../../components/kit/index.ts'
import { useRequest } from '../../components/use-request.ts'
import { linkToEntry, linkToKey } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import { foldersAbove, parentOf } from './paths.ts'
import { useTexts } from './texts.ts'

export interface KvProps {
  datacenter: string
  /** A key, or a folder with its trailing slash. */
  name: string
}

export interface KvPageProps extends KvProps {
  /** The key that the page's URL meant in earlier releases. */
  earlier: string | undefined
}

/** The last part of a name. */
export const baseName = (name: string): string => name.slice(parentOf(name).length)

/** Links to the root and the folders above a key or folder. */
export function crumbsOf(datacenter: string, name: string) {
  if (name === '') return []
  return ['', ...foldersAbove(name)].map((folder) => ({
    label: folder === '' ? useTexts.current().title : baseName(folder).slice(0, -1) || '/',
    href: linkToKey(datacenter, folder),
  }))
}

/** Undefined until it is known. */
export function useExists(datacenter: string, key: string | undefined): boolean | undefined {
  const { value, failure } = useRequest(key, async () => (await kvAgent(datacenter).kv.get(key!)).value !== null)
  return key === undefined || failure !== undefined ? false : value
}

/** Points to a key named `edit` or `create`, whose short URL now means something else. */
export function SameUrlNotice({ datacenter, name }: KvProps) {
  const texts = useTexts()
  return (
    <Notice>
      {texts.alsoKey} <a href={linkToEntry(datacenter, name)}>{name}</a>
    </Notice>
  )
}
