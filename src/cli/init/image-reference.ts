import { VERSION } from '#std/version.ts'

const REGISTRY = String.raw`(?:[a-zA-Z\d][a-zA-Z\d.-]*|\[[a-fA-F\d:]+\])(?::\d+)?`
const COMPONENT = String.raw`[a-z\d]+(?:(?:\.|__?|-+)[a-z\d]+)*`
const REPOSITORY = `(?:${REGISTRY}/)?${COMPONENT}(?:/${COMPONENT})*`

/** Captures the repository, tag and digest of an image, as the OCI Distribution Spec names them. */
const IMAGE = new RegExp(String.raw`^(${REPOSITORY})(?::(\w[\w.-]{0,127}))?(@sha256:[a-f\d]{64})?$`)

/** Returns a validation error for an `--image` flag, which may be empty. */
export function validateImage(image: string): string | undefined {
  if (image === '' || IMAGE.test(image)) return undefined
  return 'image must look like registry.example.com/piko[:tag][@sha256:…]'
}

/**
 * Splits a valid reference into the chart's `repository` and `tag`. A digest is appended to the
 * tag, and container runtimes then select the image by the digest alone.
 */
export function splitImage(image: string): { repository: string; tag: string | undefined } {
  const [, repository = '', tag, digest] = IMAGE.exec(image) ?? []
  return { repository, tag: digest === undefined ? tag : (tag ?? VERSION) + digest }
}

/** Returns the reference to pass to Docker. The default is the image that `make image` builds. */
export function formatImage(image: string): string {
  if (image === '') return 'piko:latest'
  const { repository, tag = VERSION } = splitImage(image)
  return `${repository}:${tag}`
}
