/**
 * Computes which stored rows a command's authorization depends on, and which of them get a new owner (the name that ACL
 * rules are matched against). The leader uses both to keep a write from being authorized against a row that an earlier,
 * unapplied command is about to replace (agent/raft/pending-writes.ts). Updates that keep the owner, such as a
 * check's status, do not count as changes.
 *
 * Writes of one ACL object wait for each other too. An update would otherwise recreate an object whose deletion is
 * pending, and the condition of a check-and-set (acl/cas.ts) could be outdated when its command is applied. So do those
 * that take the same name or secret, and a token or role waits for the objects that it links. So do writes of one
 * instance on the shared node (catalog/shared-node.ts), whose commands copy parts of its stored rows, such as the
 * status of a check, and new drains of one target, whose authors must differ.
 */
import type { AclToken } from '../../model/acl/acl.ts'
import type { Node, NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Command } from '../../model/command.ts'
import type { TxnCatalogVerb, TxnOp } from '../../model/txn.ts'
import { nodeById } from '../store/catalog/catalog.ts'
import { changesNode } from '../store/catalog/same.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { checkKey, fold, nodeKey, queryKey, serviceKey } from '../store/engine/tables.ts'

/** Rows are identified by opaque keys. */
export interface WriteScope {
  /** The rows that the authorization depends on, and those that get a new owner. */
  depends: string[]
  changes: string[]
  /** The instances on the shared node that the command writes in any way. */
  instances: string[]
}

/** Intentions move between rows and config entries. Rows are rarely written, so one key covers all of each form. */
const INTENTION_ROWS = 'intention-rows'
const INTENTION_ENTRIES = 'intention-entries'

/**
 * @param sharedNode the name of the shared node, if the servers have one
 * @returns undefined if the command's authorization depends on no row whose owner can change
 */
export function writeScope(txn: ReadTxn, command: Command, sharedNode?: string): WriteScope | undefined {
  if (command.type === 'KVS') return undefined
  const scope = new Scope(txn, sharedNode)
  switch (command.type) {
    case 'Register': {
      const { body } = command
      if (changesNode(body, txn.get('nodes', nodeKey(body.Node)))) scope.setNode({ Node: body.Node, ID: body.ID ?? '' })
      else scope.node(body.Node, false)
      if (body.Service) scope.setService(body.Node, body.Service)
      if (body.Check) scope.setCheck(body.Check)
      for (const check of body.Checks ?? []) scope.setCheck(check)
      break
    }
    case 'Deregister': {
      const { Node, ServiceID, CheckID } = command.body
      if (ServiceID) scope.service(Node, ServiceID, true)
      else if (CheckID) scope.check(Node, CheckID, true)
      else scope.node(Node, true)
      break
    }
    case 'Txn':
      for (const op of command.body.Ops ?? []) scope.operation(op)
      for (const { Node, ServiceID } of command.body.Drains?.Start ?? [])
        scope.add(`drains\0${serviceKey(Node, ServiceID)}`, true)
      break
    case 'Session':
      if (command.body.Op === 'create') scope.node(command.body.Session.Node, false)
      break
    case 'PreparedQuery':
      scope.add(`query\0${queryKey(command.body.Query?.ID ?? '')}`, true)
      break
    case 'Intention':
      scope.intentionRows()
      break
    case 'ConfigEntry':
      // Config entry writes are serialized with each other, but not with transactions, which can also write intentions.
      if (command.body.Entry.Kind !== 'service-intentions') break
      scope.add(INTENTION_ROWS, false)
      scope.changes.push(INTENTION_ENTRIES)
      break
    case 'ACLTokenSet':
      scope.acl(
        'token',
        command.body.Tokens?.flatMap((token) => [token?.AccessorID, token?.SecretID]),
      )
      for (const token of command.body.Tokens ?? []) scope.links(token)
      break
    case 'ACLTokenDelete':
      scope.acl('token', command.body.TokenIDs)
      break
    case 'ACLPolicySet':
      scope.acl(
        'policy',
        command.body.Policies?.map((policy) => policy?.ID),
      )
      scope.acl(
        'policy-name',
        command.body.Policies?.map((policy) => policy?.Name),
      )
      break
    case 'ACLPolicyDelete':
      scope.acl('policy', command.body.PolicyIDs)
      break
    case 'ACLRoleSet':
      scope.acl(
        'role',
        command.body.Roles?.map((role) => role?.ID),
      )
      scope.acl(
        'role-name',
        command.body.Roles?.map((role) => role?.Name),
      )
      for (const role of command.body.Roles ?? []) scope.links(role)
      break
    case 'ACLRoleDelete':
      scope.acl('role', command.body.RoleIDs)
      break
    case 'ACLBindingRuleSet':
      scope.acl(
        'binding-rule',
        command.body.BindingRules?.map((rule) => rule?.ID),
      )
      break
    case 'ACLBindingRuleDelete':
      scope.acl('binding-rule', command.body.BindingRuleIDs)
      break
    case 'ACLAuthMethodSet':
      scope.acl(
        'auth-method',
        command.body.AuthMethods?.map((method) => method?.Name),
      )
      break
    case 'ACLAuthMethodDelete':
      scope.acl('auth-method', command.body.AuthMethodNames)
      break
  }
  return scope.depends.length === 0 ? undefined : scope
}

/** The keys of the ACL objects that give a token its permissions, or whose deletion deletes it. */
export function tokenDependencies(txn: ReadTxn, token: AclToken): string[] {
  const scope = new Scope(txn)
  scope.acl('token', [token.AccessorID])
  scope.acl('auth-method', [token.AuthMethod])
  scope.links(token)
  for (const { ID } of token.Roles ?? []) scope.links(txn.get('acl-roles', fold(ID)))
  return scope.depends
}

class Scope implements WriteScope {
  readonly depends: string[] = []
  readonly changes: string[] = []
  readonly instances: string[] = []
  readonly #txn: ReadTxn
  readonly #sharedNodeKey: string | undefined
  /** The service that was added last. The checks of a registration all depend on the same. */
  #last: { node: string; id: string } | undefined

  constructor(txn: ReadTxn, sharedNode?: string) {
    this.#txn = txn
    this.#sharedNodeKey = sharedNode === undefined ? undefined : nodeKey(sharedNode)
  }

  add(key: string, changed: boolean): void {
    this.depends.push(key)
    if (changed) this.changes.push(key)
  }

  acl(kind: string, ids: readonly (string | undefined)[] | null | undefined): void {
    for (const id of ids ?? []) if (id) this.add(`acl-${kind}\0${fold(id)}`, true)
  }

  links(holder: Partial<Pick<AclToken, 'Policies' | 'Roles'>> | null | undefined): void {
    for (const { ID } of holder?.Policies ?? []) this.add(`acl-policy\0${fold(ID)}`, false)
    for (const { ID } of holder?.Roles ?? []) this.add(`acl-role\0${fold(ID)}`, false)
  }

  intentionRows(): void {
    this.add(INTENTION_ROWS, true)
    this.add(INTENTION_ENTRIES, false)
  }

  operation({ Intention, Node, Service, Check }: TxnOp): void {
    if (Intention !== null) this.intentionRows()
    if (Node !== null && Node.Verb !== 'get') this.setNode(Node.Node)
    if (Service !== null && Service.Verb !== 'get') {
      if (isDelete(Service.Verb)) this.service(Service.Node, Service.Service.ID, true)
      else this.setService(Service.Node, Service.Service)
    }
    if (Check !== null && Check.Verb !== 'get') {
      if (isDelete(Check.Verb)) this.check(Check.Check.Node, Check.Check.CheckID, true)
      else this.setCheck(Check.Check)
    }
  }

  node(name: string, changed: boolean): void {
    this.add(`node\0${nodeKey(name)}`, changed)
  }

  /** Deleting a node deletes its services, so they depend on it. */
  service(node: string, id: string, changed: boolean): void {
    if (!changed && this.#last?.node === node && this.#last.id === id) return
    this.#last = { node, id }
    this.node(node, false)
    this.add(`service\0${serviceKey(node, id)}`, changed)
    const isShared = this.#sharedNodeKey !== undefined && id !== '' && nodeKey(node) === this.#sharedNodeKey
    if (isShared) this.instances.push(`instance\0${fold(id)}`)
  }

  /** A stored check belongs to its service, and is deleted with it. */
  check(node: string, id: string, changed: boolean): void {
    this.service(node, this.#txn.get('checks', checkKey(node, id))?.ServiceID ?? '', false)
    this.add(`check\0${checkKey(node, id)}`, changed)
  }

  setNode({ Node, ID }: Pick<Node, 'Node' | 'ID'>): void {
    this.node(Node, true)
    if (ID === '') return
    this.add(`node-id\0${fold(ID)}`, true)
    const renamed = nodeById(this.#txn, ID)
    if (renamed !== undefined) this.node(renamed.Node, true)
  }

  setService(node: string, { ID, Service }: NodeService): void {
    this.service(node, ID, this.#txn.get('services', serviceKey(node, ID))?.Service.Service !== Service)
  }

  setCheck({ Node, CheckID, ServiceID }: HealthCheck): void {
    this.service(Node, ServiceID, false)
    this.check(Node, CheckID, this.#txn.get('checks', checkKey(Node, CheckID))?.ServiceID !== ServiceID)
  }
}

export function isDelete(verb: TxnCatalogVerb): boolean {
  return verb === 'delete' || verb === 'delete-cas'
}
