# inspect_disk.py DEVICE: prints "new", "signature: ..." if blkid recognizes the disk, or "remains: ..." if it has a
# header that blkid does not look for, such as a backup superblock. Fails if the disk cannot be read.
#
# A new disk can read as anything: an encrypted one reads as noise (docs/contributing/assumptions/cloud.md). So only a
# structure that noise cannot match counts as data. disk.sh includes this file, which runs on Python 3.6 and later.
import re
import struct
import subprocess
import sys
from typing import BinaryIO, List, Optional, Tuple

SECTOR = 512
MIB = 1 << 20

# blkid accepts these on two or three bytes, with few other checks.
WEAK_TYPES = "ext2,ext3,ext4,ext4dev,jbd,minix,hfs,hfsplus,xenix,jmicron_raid_member"

# From the start of a sector. Each has at least six fixed bytes, except ext4, which is_ext_superblock confirms.
HEADERS = re.compile(
    rb"(?P<XFS>XFSB\0\0)|(?P<GPT>EFI PART)|(?P<LVM>LABELONE|.{4} LVM2 x)|(?P<RAID>\xfc\x4e\x2b\xa9.\0\0\0)"
    rb"|(?P<LUKS>(LUKS|SKUL)\xba\xbe)|(?P<NTFS>.{3}NTFS {4})|(?P<Btrfs>.{64}_BHRfS_M)|(?P<ext4>.{56}\x53\xef)",
    re.DOTALL,
)


def read(disk: BinaryIO, offset: int, length: int) -> bytes:
    disk.seek(offset)
    data = disk.read(length)
    if len(data) < length:
        sys.exit("unreadable after byte %d" % offset)
    return data


def find_signature(disk: BinaryIO) -> Optional[str]:
    command = ["blkid", "-p", "-o", "export", disk.name]
    # Those file systems all have unused fields here.
    if bytes(32) not in read(disk, 1024, 1024):
        command += ["-n", "no" + WEAK_TYPES]

    # blkid exits with 2 if it finds nothing, but also if it cannot read the disk, which find_remains notices.
    result = subprocess.run(command, stdout=subprocess.PIPE)
    if result.returncode not in (0, 2):
        sys.exit("blkid exit code %d" % result.returncode)

    # An Atari partition table has no magic number.
    fields = re.findall(rb"^(?:TYPE|LABEL|PTTYPE(?!=atari))=.*", result.stdout, re.MULTILINE)
    return b" ".join(fields).decode("ascii", "ignore") or None


# The magic number has only two bytes, so the geometry must add up too.
def is_ext_superblock(data: bytes, offset: int) -> bool:
    inodes, first_block, log_block_size, inodes_per_group = struct.unpack_from("<I16xII12xI", data, offset)
    return first_block <= 1 and log_block_size <= 6 and 0 < inodes_per_group <= inodes and inodes % inodes_per_group == 0


# Reading the whole disk would take minutes. Returns offsets and lengths.
def list_samples(size: int) -> List[Tuple[int, int]]:
    # The block groups of ext2 to ext4, also in a partition.
    groups = [*range(0, 1024 * MIB, MIB), *range(1024 * MIB, size, 128 * MIB)]
    # Both ends of the disk, and the allocation groups of XFS.
    boundaries = sorted({(size * n // 32 // MIB + step) * MIB for n in range(33) for step in (-1, 0, 1)})

    samples = [(offset, 4096) for offset in groups] + [(offset, MIB) for offset in boundaries]
    return [(offset, min(length, size - offset)) for offset, length in samples if 0 <= offset < size]


def find_remains(disk: BinaryIO) -> Optional[str]:
    for start, length in list_samples(disk.seek(0, 2)):
        data = read(disk, start, length)
        for offset in range(0, length, SECTOR):
            header = HEADERS.match(data, offset)
            if header and (header.lastgroup != "ext4" or is_ext_superblock(data, offset)):
                return "%s header at byte %d" % (header.lastgroup, start + offset)
    return None


def inspect_disk(path: str) -> str:
    with open(path, "rb", 0) as disk:
        signature = find_signature(disk)
        if signature:
            return "signature: " + signature

        remains = find_remains(disk)
        return "remains: " + remains if remains else "new"


if __name__ == "__main__":
    print(inspect_disk(sys.argv[1]))
