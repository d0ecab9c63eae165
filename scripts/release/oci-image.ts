import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { sha256, writeTar } from './archive.ts'
import { getSourceDateEpoch } from './tools.ts'

export interface ImageMetadata {
  /** The OCI architecture name: amd64 or arm64. */
  readonly architecture: string
  readonly config: Readonly<Record<string, unknown>>
  readonly tags: readonly string[]
}

interface BlobDescriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

const MEDIA_TYPE_PREFIX = 'application/vnd.oci.image'

/**
 * A directory in the OCI image layout, which also contains the manifest that `docker load` reads:
 *
 *     oci-layout   index.json ─▶ [index] ─▶ manifest ─▶ config, layer     in blobs/sha256
 *                  manifest.json ─────────────────────▶ config, layer     for docker load
 *
 * index.json has a single entry, because tools treat each entry as a separate image and refuse to
 * pick one. With several architectures, that entry is an index of their manifests.
 *
 * No container engine is needed to write the layout, and the output is reproducible.
 */
export class OciLayout {
  private readonly directory: string
  private readonly manifests: (BlobDescriptor & { platform: object })[] = []
  private readonly dockerManifests: object[] = []

  constructor(directory: string) {
    this.directory = directory
    rmSync(directory, { recursive: true, force: true })
    mkdirSync(join(directory, 'blobs/sha256'), { recursive: true })
  }

  /** Adds a single-layer image made from the root filesystem at `root`. */
  add(root: string, { architecture, config, tags }: ImageMetadata): void {
    const layerPath = `${this.directory}.layer`
    writeTar(layerPath, root, ['.'])
    const uncompressedLayer = readFileSync(layerPath)
    rmSync(layerPath)
    const layer = this.addBlob(
      gzipSync(uncompressedLayer, { level: 9 }),
      `${MEDIA_TYPE_PREFIX}.layer.v1.tar+gzip`,
    )
    const created = new Date(Number(getSourceDateEpoch()) * 1_000).toISOString()
    const imageConfig = {
      created,
      architecture,
      os: 'linux',
      config,
      rootfs: { type: 'layers', diff_ids: [`sha256:${sha256(uncompressedLayer)}`] },
      history: [{ created, created_by: 'make image' }],
    }
    const configBlob = this.addJsonBlob(imageConfig, `${MEDIA_TYPE_PREFIX}.config.v1+json`)
    const manifest = this.addJsonBlob(
      {
        schemaVersion: 2,
        mediaType: `${MEDIA_TYPE_PREFIX}.manifest.v1+json`,
        config: configBlob,
        layers: [layer],
      },
      `${MEDIA_TYPE_PREFIX}.manifest.v1+json`,
    )
    this.manifests.push({ ...manifest, platform: { architecture, os: 'linux' } })
    const getBlobPath = ({ digest }: BlobDescriptor): string => `blobs/${digest.replace(':', '/')}`
    this.dockerManifests.push({
      Config: getBlobPath(configBlob),
      RepoTags: tags,
      Layers: [getBlobPath(layer)],
    })
  }

  /** Writes the layout as a tar archive. */
  write(file: string): void {
    const writeJson = (name: string, value: unknown): void =>
      writeFileSync(join(this.directory, name), JSON.stringify(value))
    writeJson('oci-layout', { imageLayoutVersion: '1.0.0' })
    const mediaType = `${MEDIA_TYPE_PREFIX}.index.v1+json`
    const buildImageIndex = (manifests: readonly BlobDescriptor[]) => ({
      schemaVersion: 2,
      mediaType,
      manifests,
    })
    const manifestIndex = buildImageIndex(this.manifests)
    writeJson(
      'index.json',
      this.manifests.length > 1
        ? buildImageIndex([this.addJsonBlob(manifestIndex, mediaType)])
        : manifestIndex,
    )
    writeJson('manifest.json', this.dockerManifests)
    const names = ['oci-layout', 'index.json', 'manifest.json', 'blobs']
    writeTar(file, this.directory, names)
  }

  private addJsonBlob(value: unknown, mediaType: string): BlobDescriptor {
    return this.addBlob(Buffer.from(JSON.stringify(value)), mediaType)
  }

  private addBlob(data: Uint8Array, mediaType: string): BlobDescriptor {
    const hash = sha256(data)
    writeFileSync(join(this.directory, 'blobs/sha256', hash), data)
    return { mediaType, digest: `sha256:${hash}`, size: data.length }
  }
}

/** Copies a file into an image's root filesystem, creating parent directories. */
export function copyIntoRootfs(root: string, path: string, sourcePath: string): void {
  const destinationPath = join(root, path)
  mkdirSync(join(destinationPath, '..'), { recursive: true })
  copyFileSync(sourcePath, destinationPath)
}
