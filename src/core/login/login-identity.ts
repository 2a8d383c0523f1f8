/**
 * The text by which the histories, drains and the audit log name whoever has logged in, such as
 * `sso: email=ada@example.com sub=4711`. It has only the auth method's name and what that method has verified.
 */
import { LOGIN_IDENTITY_CHARS_MAX } from '../../base/limits/table.ts'
import { escapeControls } from '../../base/text/controls.ts'
import type { AclAuthMethod } from '../../model/acl/acl.ts'
import type { Identity } from './identity.ts'
import { tokenName } from './token-name.ts'

/** Any other value is quoted, so that it cannot pass for a further attribute. */
const PLAIN = /^[\w@.+/:|-]+$/

/** @throws ConsulError refused, only if `tokenName` does */
export function loginIdentity(method: AclAuthMethod, identity: Identity): string {
  const start = `${method.Name}: `
  const room = LOGIN_IDENTITY_CHARS_MAX - start.length
  const name = tokenName(method, identity.names)
  const blanks = Object.fromEntries(Object.keys(identity.names).map((variable) => [variable, '']))
  const namesCaller = name !== '' && name !== nameOrNone(method, blanks)
  const text = namesCaller ? fitted(name, room) : listed(attributesOf(identity), room)
  return text === '' ? method.Name : start + text
}

function nameOrNone(method: AclAuthMethod, names: Identity['names']): string {
  try {
    return tokenName(method, names)
  } catch {
    // The format needs a value, as for arithmetic, and so does depend on the caller.
    return ''
  }
}

/** The subject is added because a method may map only what many people share, such as their team. */
function attributesOf({ names, subject = '' }: Identity): [string, string][] {
  const mapped = new Map(
    Object.entries(names).map(([name, value]) => [name.replace(/^(?:value|serviceaccount)\./, ''), value]),
  )
  if (!mapped.get('sub') && ![...mapped.values()].includes(subject)) mapped.set('sub', subject)
  return [...mapped].filter(([, value]) => value !== '').sort(([a], [b]) => (a < b ? -1 : 1))
}

/** The longest are cut first, so that a display name of the caller's choice cannot push out the others. */
function listed(attributes: [string, string][], room: number): string {
  const texts = attributes.map(([name, value]) => ({
    name: `${escapeControls(name)}=`,
    value: value.slice(0, room + 1),
    text: '',
  }))
  let left = room + 1
  for (const [done, each] of texts.toSorted((a, b) => quoted(a.value).length - quoted(b.value).length).entries()) {
    const share = Math.floor(left / (texts.length - done)) - 1
    const value = fitted(each.value, share - each.name.length)
    each.text = value && each.name + value
    left -= each.text === '' ? 0 : each.text.length + 1
  }
  return texts.flatMap(({ text }) => text || []).join(' ')
}

const quoted = (value: string) => (PLAIN.test(value) ? value : escapeControls(JSON.stringify(value)))

/** @returns the value, quoted if necessary and with "…" if it was cut; "" if nothing of it fits */
function fitted(value: string, room: number): string {
  if (quoted(value).length <= room) return quoted(value)
  for (let length = room; length > 0; length--) {
    const cut = quoted(`${value.slice(0, length).toWellFormed()}…`)
    if (cut.length <= room) return cut
  }
  return ''
}
