/** Reads kubeconfig files, and selects the cluster and user of the current context. */
import { dirname, resolve } from 'node:path'
import { readOptionalFile } from './files.ts'
import { fieldAt, listAt, stringAt } from './json.ts'

/** A cluster, user or context. Its relative paths start at `directory`. */
export interface KubeEntry {
  fields: unknown
  directory: string
}

export interface KubeContext {
  cluster: KubeEntry
  user: KubeEntry
}

/** @param paths missing files are skipped; the first file that defines something wins */
export async function loadKubeconfig(paths: readonly string[]): Promise<KubeContext> {
  const files: KubeEntry[] = []
  for (const path of paths) {
    const text = await readOptionalFile(path)
    if (text !== undefined) files.push({ fields: await parseYaml(text, path), directory: dirname(resolve(path)) })
  }
  if (files.length === 0) throw new Error(`open ${paths.join(', ')}: no such file or directory`)

  function find(kind: 'context' | 'cluster' | 'user', name: string): KubeEntry {
    for (const { fields, directory } of files) {
      const entry = listAt(fields, `${kind}s`).find((each) => stringAt(each, 'name') === name)
      if (entry !== undefined) return { fields: fieldAt(entry, kind), directory }
    }
    throw new Error(`${kind} "${name}" is not defined`)
  }

  const current = files.map(({ fields }) => stringAt(fields, 'current-context')).find((name) => name !== '')
  if (current === undefined) throw new Error('current-context is not set')
  const context = find('context', current).fields
  const user = stringAt(context, 'user')
  return {
    cluster: find('cluster', stringAt(context, 'cluster')),
    user: user === '' ? { fields: {}, directory: '' } : find('user', user),
  }
}

async function parseYaml(text: string, path: string): Promise<unknown> {
  const { parseDocument } = await import('yaml')
  const document = parseDocument(text, { merge: true, uniqueKeys: false, logLevel: 'silent' })
  // The parser's messages quote the file, which holds secrets.
  const [error] = document.errors
  if (error !== undefined) throw new Error(`${path} is not valid YAML at line ${error.linePos?.[0].line}`)
  try {
    return document.toJS()
  } catch {
    throw new Error(`${path} has invalid YAML aliases`)
  }
}
