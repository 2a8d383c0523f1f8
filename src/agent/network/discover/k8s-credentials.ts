/** Finds the Kubernetes API server and its credentials: in a kubeconfig, or else in the pod's service account. */
import { basename, delimiter, join, resolve } from 'node:path'
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import { type ApiRequest, withScheme } from './api.ts'
import { runCommand } from './exec.ts'
import { homeOf, readRequiredFile, readTokenFile } from './files.ts'
import { fieldAt, listAt, parseJson, stringAt, stringsAt } from './json.ts'
import { type KubeContext, type KubeEntry, loadKubeconfig } from './kubeconfig.ts'
import type { ProviderArgs, ProviderDeps } from './provider.ts'

const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'

/** @returns the server's URL, with the options of every request */
export async function kubernetesApi(args: ProviderArgs, deps: ProviderDeps): Promise<ApiRequest> {
  const { KUBECONFIG, KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = deps.env
  const named = args.kubeconfig ? [args.kubeconfig] : (KUBECONFIG ?? '').split(delimiter).filter(Boolean)
  let context: KubeContext
  try {
    context = await loadKubeconfig(named.length > 0 ? named : [join(homeOf(deps), '.kube', 'config')])
  } catch (error) {
    if (!host || !port) throw new Error(`not in a cluster, and no usable kubeconfig: ${messageOf(error)}`)
    if (named.length > 0) deps.log.warn("discover-k8s: using the pod's service account", { error: messageOf(error) })
    const directory = args.service_account_dir || SERVICE_ACCOUNT
    const server = `https://${joinHostPort(host, port)}`
    context = {
      cluster: { fields: { server, 'certificate-authority': 'ca.crt' }, directory },
      user: { fields: { tokenFile: 'token' }, directory },
    }
  }
  return requestOptions(context, deps)
}

async function requestOptions({ cluster, user }: KubeContext, deps: ProviderDeps): Promise<ApiRequest> {
  const server = stringAt(cluster.fields, 'server')
  if (server === '') throw new Error('the cluster in the kubeconfig has no server')
  const url = withScheme(server, 'https')
  const connection = { url, proxyUrl: stringAt(cluster.fields, 'proxy-url') }
  // Like client-go, never send credentials in plaintext. Such a server is usually `kubectl proxy`.
  if (!/^https:/i.test(url)) return connection
  const ca = await pemOf(cluster, 'certificate-authority')
  const { authorization, cert, key } = await identityOf({ cluster, user }, ca, deps)
  const impersonated = stringAt(user.fields, 'as')
  return {
    ...connection,
    headers: {
      ...(authorization !== '' && { Authorization: authorization }),
      ...(impersonated !== '' && { 'Impersonate-User': impersonated }),
    },
    credentials: { ca: ca === '' ? [] : [ca], cert, key },
    serverName: stringAt(cluster.fields, 'tls-server-name'),
    skipVerify: fieldAt(cluster.fields, 'insecure-skip-tls-verify') === true,
  }
}

async function identityOf({ cluster, user }: KubeContext, ca: string, deps: ProviderDeps) {
  const field = (...path: string[]) => stringAt(user.fields, ...path)
  const scheme = (name: string, secret: string) => {
    deps.hide(secret)
    return secret === '' ? '' : `${name} ${secret}`
  }
  const [cert, key] = [await pemOf(user, 'client-certificate'), await pemOf(user, 'client-key')]
  const token = field('tokenFile')
    ? await readTokenFile(resolve(user.directory, field('tokenFile')), deps)
    : field('token') || field('auth-provider', 'config', 'id-token')
  const basic = field('username') && Buffer.from(`${field('username')}:${field('password')}`).toString('base64')
  const authorization = scheme('Bearer', token) || scheme('Basic', basic)
  if (authorization !== '' || cert !== '') return { authorization, cert, key }
  if (field('auth-provider', 'name') !== '') {
    throw new Error(`the auth-provider "${field('auth-provider', 'name')}" is not supported: use an exec plugin`)
  }
  if (field('exec', 'command') === '') return { authorization, cert, key }
  const status = fieldAt(await runPlugin({ cluster, user }, ca, deps), 'status')
  const issued = {
    authorization: scheme('Bearer', stringAt(status, 'token')),
    cert: stringAt(status, 'clientCertificateData'),
    key: stringAt(status, 'clientKeyData'),
  }
  if (issued.authorization === '' && issued.cert === '') throw new Error('the exec plugin returned no credentials')
  return issued
}

/** Runs a credential plugin (client.authentication.k8s.io). @returns its ExecCredential */
async function runPlugin({ cluster, user }: KubeContext, ca: string, deps: ProviderDeps): Promise<unknown> {
  const exec = fieldAt(user.fields, 'exec')
  const command = stringAt(exec, 'command')
  const clusterInfo = {
    server: stringAt(cluster.fields, 'server'),
    'certificate-authority-data': Buffer.from(ca).toString('base64'),
    'tls-server-name': fieldAt(cluster.fields, 'tls-server-name'),
    'insecure-skip-tls-verify': fieldAt(cluster.fields, 'insecure-skip-tls-verify'),
    'proxy-url': fieldAt(cluster.fields, 'proxy-url'),
  }
  const spec = { interactive: false, ...(fieldAt(exec, 'provideClusterInfo') === true && { cluster: clusterInfo }) }
  const env = {
    ...deps.env,
    ...Object.fromEntries(listAt(exec, 'env').map((each) => [stringAt(each, 'name'), stringAt(each, 'value')])),
    KUBERNETES_EXEC_INFO: JSON.stringify({ kind: 'ExecCredential', apiVersion: stringAt(exec, 'apiVersion'), spec }),
  }
  const program = basename(command) === command ? command : resolve(user.directory, command)
  const output = await runCommand([program, ...stringsAt(exec, 'args')], { ...deps, env })
  return parseJson(output, 'the output of the exec plugin')
}

/** Reads `NAME-data`, or else the file `NAME`. */
async function pemOf({ fields, directory }: KubeEntry, name: string): Promise<string> {
  const [data, path] = [stringAt(fields, `${name}-data`), stringAt(fields, name)]
  if (data !== '') return Buffer.from(data, 'base64').toString()
  return path === '' ? '' : readRequiredFile(resolve(directory, path))
}
