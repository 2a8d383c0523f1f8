/** The AWS SDK's provider for a container's credential endpoint, which is loaded on first use. */
export { fromHttp } from '@aws-sdk/credential-provider-http'
