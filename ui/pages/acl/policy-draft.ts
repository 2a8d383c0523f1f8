/** The draft of a policy. Its text form keeps the rules as lines, so that diffs and merges work on them. */
import type { AclPolicy, AclPolicyInput } from '../../../src/api/index.ts'

export interface PolicyDraft {
  Name: string
  Description: string
  Datacenters: string[]
  Rules: string
}

export function draftOf(stored: Partial<AclPolicy> | null): PolicyDraft {
  const { Name = '', Description = '', Datacenters, Rules = '' } = stored ?? {}
  return { Name, Description, Datacenters: Datacenters ?? [], Rules }
}

const HEADER = ['Name', 'Description', 'Datacenters'] as const

export function textOf(draft: PolicyDraft): string {
  return [...HEADER.map((field) => `${field}: ${JSON.stringify(draft[field])}`), '', draft.Rules].join('\n')
}

/** @throws SyntaxError if a merge has damaged the header */
export function fromText(text: string): PolicyDraft {
  const lines = text.split('\n')
  const header = HEADER.map((field, at) => {
    if (!lines[at]?.startsWith(`${field}: `) || lines[HEADER.length] !== '') throw new SyntaxError(`expected ${field}`)
    return [field, JSON.parse(lines[at].slice(field.length + 2))]
  })
  return { ...Object.fromEntries(header), Rules: lines.slice(HEADER.length + 1).join('\n') }
}

/** Keeps the fields of `base` that the form does not know. */
export function requestOf(draft: PolicyDraft, base: AclPolicy | null): AclPolicyInput {
  const { ID: _id, Hash: _hash, CreateIndex: _created, ModifyIndex: _modified, ...others } = base ?? ({} as AclPolicy)
  return { ...others, ...draft }
}
