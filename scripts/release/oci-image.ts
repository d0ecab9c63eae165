import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { sha256, writeTar } from './archive.ts'
import { sourceDate } from './tools.ts'

export interface ImageFacts {
  /** The OCI architecture name: amd64 or arm64. */
  readonly architecture: string
  readonly config: Readonly<Record<string, unknown>>
  readonly tags: readonly string[]
}

interface Blob {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

const MEDIA = 'application/vnd.oci.image'

/**
 * A directory in the OCI image layout, which also contains the manifest that `docker load` reads:
 *
 *     oci-layout   index.json ─▶ [index] ─▶ manifest ─▶ config, layer     in blobs/sha256
 *                  manifest.json ─────────────────────▶ config, layer     for docker load
 *
 * index.json has a single entry, because tools treat each entry as a separate image and refuse to
 * pick one. With several architectures, that entry is an index of their manifests.
 *
 * No container engine is needed to write it, and the output is reproducible.
 */
export class OciLayout {
  private readonly folder: string
  private readonly manifests: (Blob & { platform: object })[] = []
  private readonly loadable: object[] = []

  constructor(folder: string) {
    this.folder = folder
    rmSync(folder, { recursive: true, force: true })
    mkdirSync(join(folder, 'blobs/sha256'), { recursive: true })
  }

  /** Adds a single-layer image made from the root filesystem at `root`. */
  add(root: string, { architecture, config, tags }: ImageFacts): void {
    const tar = `${this.folder}.layer`
    writeTar(tar, root, ['.'])
    const plain = readFileSync(tar)
    rmSync(tar)
    const layer = this.blob(gzipSync(plain, { level: 9 }), `${MEDIA}.layer.v1.tar+gzip`)
    const created = new Date(Number(sourceDate()) * 1_000).toISOString()
    const image = {
      created,
      architecture,
      os: 'linux',
      config,
      rootfs: { type: 'layers', diff_ids: [`sha256:${sha256(plain)}`] },
      history: [{ created, created_by: 'make image' }],
    }
    const described = this.json(image, `${MEDIA}.config.v1+json`)
    const manifest = this.json(
      {
        schemaVersion: 2,
        mediaType: `${MEDIA}.manifest.v1+json`,
        config: described,
        layers: [layer],
      },
      `${MEDIA}.manifest.v1+json`,
    )
    this.manifests.push({ ...manifest, platform: { architecture, os: 'linux' } })
    const path = ({ digest }: Blob): string => `blobs/${digest.replace(':', '/')}`
    this.loadable.push({ Config: path(described), RepoTags: tags, Layers: [path(layer)] })
  }

  /** Writes the layout as a tar archive. */
  write(file: string): void {
    const text = (name: string, value: unknown): void =>
      writeFileSync(join(this.folder, name), JSON.stringify(value))
    text('oci-layout', { imageLayoutVersion: '1.0.0' })
    const mediaType = `${MEDIA}.index.v1+json`
    const index = (manifests: readonly Blob[]) => ({ schemaVersion: 2, mediaType, manifests })
    const all = index(this.manifests)
    text('index.json', this.manifests.length > 1 ? index([this.json(all, mediaType)]) : all)
    text('manifest.json', this.loadable)
    const names = ['oci-layout', 'index.json', 'manifest.json', 'blobs']
    writeTar(file, this.folder, names)
  }

  private json(value: unknown, mediaType: string): Blob {
    return this.blob(Buffer.from(JSON.stringify(value)), mediaType)
  }

  private blob(data: Uint8Array, mediaType: string): Blob {
    const hash = sha256(data)
    writeFileSync(join(this.folder, 'blobs/sha256', hash), data)
    return { mediaType, digest: `sha256:${hash}`, size: data.length }
  }
}

/** Copies a file into an image's root filesystem, creating parent directories. */
export function placeFile(root: string, path: string, from: string): void {
  const to = join(root, path)
  mkdirSync(join(to, '..'), { recursive: true })
  copyFileSync(from, to)
}
