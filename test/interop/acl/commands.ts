/**
 * The `consul acl` command lines to compare, in execution order, for an agent with ACLs enabled and not yet
 * bootstrapped. `<policy NAME>`, `<role NAME>` and `<rule METHOD>` are placeholders for generated IDs, and `<policy
 * NAME 8>` for the first 8 characters of one.
 */
import type { CliCommand } from '../cli/commands.ts'
import { JWT_CONFIG, SECRET } from '../http/requests/acl.ts'

const WEB = 'aaaaaaaa-0000-4000-8000-000000000001'
const TWIN = 'aaaaaaaa-0000-4000-8000-000000000002'
const NONE = '99999999-0000-4000-8000-000000000000'

/** Arguments are separated by spaces. Single quotes group an argument. */
const LINES = `
acl bootstrap a b
acl bootstrap /no/such/file
acl bootstrap -
acl bootstrap
acl bootstrap -format=x
acl token list
acl token list -meta
acl policy list
acl policy list -meta
acl policy list -format=json
acl role list
acl role list -format=json
acl binding-rule list
acl binding-rule list -format=json
acl auth-method list
acl auth-method list -format=json
acl policy create
acl policy create -name=web -rules=-
acl policy create -name=web
acl policy create -name=bad/name/x
acl policy create -name=bad -rules=@/no/such
acl policy create -name=bad -rules='key {'
acl policy create -name=empty -description='says <nothing> & "more"' -valid-datacenter=dc1 -valid-datacenter=dc2
acl policy create -name=json -format=json -rules={"key_prefix":{"":{"policy":"read"}}}
acl policy read
acl policy read -name=web
acl policy read -name=none
acl policy read -name=empty -meta
acl policy read -name=empty -format=json
acl policy read -id=<policy web>
acl policy read -id=<policy web 12>
acl policy read -id=zzz
acl policy read -id=${NONE}
acl policy read -id=global-management
acl policy read -name=global-management
acl policy read -id=builtin/global-read-only -format=json
acl policy read -name=web -format=yaml
acl policy update
acl policy update -name=web -description=changed
acl policy update -name=none -description=changed
acl policy update -id=<policy web> -name=web2
acl policy update -name=web2 -rules='service "web" { policy = "read" }'
acl policy update -id=<policy web2 10> -no-merge -name=web
acl policy update -name=web -valid-datacenter=dc1 -rules=-
acl policy update -id=${NONE} -name=x
acl policy update -id=global-management -rules=x
acl policy update -name=empty -no-merge
acl policy delete
acl policy delete -name=none
acl policy delete -name=json
acl policy delete -id=zzz
acl policy delete -id=${NONE}
acl policy delete -id=global-management
acl role create
acl role create -name=front
acl role create -name=front -policy-name=web -service-identity=web -node-identity=n1:dc1
acl role create -name=front -policy-name=web
acl role create -name=back -policy-id=<policy web 10> -service-identity=db:dc1,dc2 -description=d
acl role create -name=bad -policy-id=zzz
acl role create -name=bad -policy-name=none
acl role create -name=bad -service-identity=a:b:c
acl role create -name=bad -node-identity=a
acl role create -name=bad -service-identity=UP
acl role list
acl role list -meta
acl role list -format=json
acl role read
acl role read -name=front
acl role read -name=front -meta
acl role read -name=none
acl role read -id=<role front>
acl role read -id=<role front 13> -format=json
acl role read -id=${NONE}
acl role read -id=zzz
acl role update
acl role update -id=<role front> -description=new -policy-name=empty
acl role update -id=<role front> -policy-name=empty -policy-name=web -policy-id=<policy web> -service-identity=web:dc1 -service-identity=api
acl role update -id=<role front> -name=fore
acl role update -id=<role fore> -no-merge -name=front -node-identity=n2:dc2
acl role update -id=<role front> -no-merge
acl role update -id=${NONE} -name=x
acl role delete
acl role delete -name=none
acl role delete -name=back
acl role delete -id=<role front 12>
acl role delete -id=${NONE}
acl role create -name=front -policy-name=web -service-identity=web -node-identity=n1:dc1
acl token create
acl token create -accessor=${WEB} -secret=${TWIN} -description=web -policy-name=web -role-name=front -service-identity=api:dc1 -node-identity=n1:dc1
acl token create -accessor=${WEB} -policy-name=web
acl token create -accessor=short -policy-name=web
acl token create -policy-name=none
acl token create -policy-id=zzz
acl token create -role-id=zzz
acl token create -role-name=none
acl token create -policy-id=<policy web 10> -role-id=<role front 10> -local -meta
acl token create -policy-name=web -expires-ttl=1s
acl token create -policy-name=web -expires-ttl=48h
acl token create -policy-name=web -expires-ttl=1h -format=json
acl token create -policy-name=web -expires-ttl=x
acl token create -policy-name=web -format=x
acl token read
acl token read -accessor-id=${WEB}
acl token read -accessor-id=${WEB} -meta
acl token read -accessor-id=${WEB} -format=json
acl token read -accessor-id=aaaaaaaa
acl token read -id=aaaaaaaa
acl token read -accessor-id=zzz
acl token read -accessor-id=${NONE}
acl token read -accessor-id=anonymous
acl token read -self
acl token read -self -expanded
acl token read -accessor-id=${WEB} -expanded
acl token read -accessor-id=anonymous -expanded -meta
acl token read -accessor-id=anonymous -expanded -format=json
acl token list -format=x
acl token clone
acl token clone -accessor-id=${WEB}
acl token clone -accessor-id=${WEB} -description=twin -format=json
acl token clone -accessor-id=${NONE}
acl token clone -accessor-id=zzz
acl token update
acl token update -accessor-id=${WEB}
acl token update -accessor-id=${WEB} -description=d -policy-name=empty
acl token update -accessor-id=${WEB} -append-policy-name=web -append-policy-name=empty
acl token update -accessor-id=${WEB} -append-policy-id=<policy global-management 36>
acl token update -accessor-id=${WEB} -policy-id=<policy web>
acl token update -accessor-id=${WEB} -policy-id=<policy web> -append-policy-name=empty
acl token update -accessor-id=${WEB} -merge-policies -policy-name=empty -policy-name=web
acl token update -accessor-id=${WEB} -append-service-identity=db -append-node-identity=n3:dc1
acl token update -accessor-id=${WEB} -append-service-identity=db:dc1 -append-node-identity=n3:dc2
acl token update -accessor-id=${WEB} -service-identity=db -append-service-identity=web
acl token update -accessor-id=${WEB} -node-identity=a:b -append-node-identity=a:c
acl token update -accessor-id=${WEB} -merge-service-identities -service-identity=web -merge-node-identities -node-identity=n4:dc1
acl token update -accessor-id=${WEB} -service-identity=web
acl token update -accessor-id=${WEB} -append-role-name=front
acl token update -accessor-id=${WEB} -role-name=front -append-role-name=front
acl token update -accessor-id=${WEB} -merge-roles -role-name=front
acl token update -id=${WEB} -description=by-id
acl token update -accessor-id=${NONE} -description=x
acl token update -accessor-id=anonymous -policy-name=web
acl token delete
acl token delete -accessor-id=${WEB}
acl token delete -accessor-id=${WEB}
acl token delete -id=zzz
acl token delete -accessor-id=anonymous
acl auth-method create
acl auth-method create -type=jwt
acl auth-method create -type=none -name=x
acl auth-method create -type=jwt -name=people -config=-
acl auth-method create -type=jwt -name=people -config={
acl auth-method create -type=jwt -name=people -config=@/no/such
acl auth-method create -type=jwt -name=people -config={} -kubernetes-host=x
acl auth-method create -type=kubernetes -name=kube
acl auth-method create -type=kubernetes -name=kube -kubernetes-host=https://127.0.0.1:1
acl auth-method create -type=kubernetes -name=kube -kubernetes-host=https://127.0.0.1:1 -kubernetes-ca-cert=x
acl auth-method create -type=kubernetes -name=kube -kubernetes-host=https://127.0.0.1:1 -kubernetes-ca-cert=@/no/such -kubernetes-service-account-jwt=x
acl auth-method list
acl auth-method list -meta
acl auth-method list -format=json
acl auth-method read
acl auth-method read -name=people
acl auth-method read -name=people -meta
acl auth-method read -name=people -format=json
acl auth-method read -name=none
acl auth-method update
acl auth-method update -name=none
acl auth-method update -name=people -description=d -display-name=People -max-token-ttl=1h -token-locality=global
acl auth-method update -name=people -description=e
acl auth-method update -name=people -no-merge
acl binding-rule create
acl binding-rule create -method=people
acl binding-rule create -method=none -bind-name=web
acl binding-rule create -method=people -bind-name=web -bind-type=x
acl binding-rule create -method=people -bind-name=web -description=d
acl binding-rule list
acl binding-rule list -meta
acl binding-rule list -method=none
acl binding-rule list -method=people -format=json
acl binding-rule read
acl binding-rule read -id=<rule people>
acl binding-rule read -id=<rule people 11> -meta
acl binding-rule read -id=${NONE}
acl binding-rule read -id=zzz
acl binding-rule update
acl binding-rule update -id=<rule people> -bind-name=api -description=e
acl binding-rule update -id=<rule people> -bind-type=role -selector=
acl binding-rule update -id=<rule people> -no-merge
acl binding-rule update -id=<rule people> -no-merge -bind-name=web
acl binding-rule update -id=${NONE}
acl binding-rule delete
acl binding-rule delete -id=<rule people 10>
acl binding-rule delete -id=${NONE}
acl auth-method delete
acl auth-method delete -name=people
acl auth-method delete -name=people
acl set-agent-token
acl set-agent-token default
acl set-agent-token x
acl set-agent-token x y
acl set-agent-token default a b
acl set-agent-token default @/no/such
acl set-agent-token default ${SECRET}
acl set-agent-token agent ${SECRET}
acl set-agent-token recovery ${SECRET}
acl set-agent-token replication -
acl set-agent-token config_file_service_registration ${SECRET}
acl token list -token=nonsense
acl token list -token=${NONE}
acl policy list -token-file=/no/such
acl policy list -datacenter=none
acl policy list -namespace=x
acl policy list -partition=x
acl policy list -http-addr=127.0.0.1:1
acl
acl token
acl policy
acl role
acl binding-rule
acl auth-method
`

const INPUTS: readonly [line: RegExp, input: string][] = [
  [/^acl bootstrap -$/, `${SECRET}\n`],
  [/-rules=-$/, 'service_prefix "" {\n  policy = "read"\n}\n'],
  [/-config=-$/, JSON.stringify(JWT_CONFIG)],
  [/replication -$/, SECRET],
]

/** Lines that print usage text, which differs from Consul's. */
const HELP =
  /^(acl|acl [\w-]+|acl [\w-]+ create|acl (binding-rule create -method|auth-method create -type)=\w+|.*<rule people> -no-merge|.*-expires-ttl=x)$/
/** Lines whose error text comes from a parser and differs between the implementations. */
const PARSER_ERRORS = /-config=\{$|-rules='key \{'$/

export const ACL_COMMANDS: readonly CliCommand[] = LINES.trim()
  .split('\n')
  .map((line) => ({
    args: splitArgs(line),
    input: INPUTS.find(([pattern]) => pattern.test(line))?.[1],
    env: { CONSUL_HTTP_TOKEN: SECRET },
    compare: HELP.test(line) ? 'first-line' : PARSER_ERRORS.test(line) ? 'outcome' : 'all',
  }))

function splitArgs(line: string): string[] {
  return line.match(/(?:<[^>]*>|'[^']*'|[^\s'])+/g)!.map((word) => word.replace(/'([^']*)'/g, '$1'))
}
