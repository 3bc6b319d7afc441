"""Creates unusual certificates (any dates, purpose, name and authority) to test how a server handles them."""

import shutil
import subprocess

from harness import Authority, run

# Options of `openssl req` for a new key.
KEYS = {
    "P-256": ("ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"), "P-521": ("ec", "-pkeyopt", "ec_paramgen_curve:secp521r1"),
    "Ed25519": ("ed25519",)}
PURPOSES = {"client": "clientAuth", "server": "serverAuth", "peer": "serverAuth,clientAuth"}


class Forge:
    """Signs with the authority of a `PKI` certificates that `leasehold pki` refuses to create."""

    def __init__(self, pki, folder):
        self.pki = pki
        self.folder = folder
        folder.mkdir()
        (folder / "index").write_text("")
        (folder / "index.attr").write_text("unique_subject = no\n")
        (folder / "serial").write_text("7777\n")

    def issue(self, name, purpose="client", subject=None, alternatives="", begin="20200101000000Z",
              end="20490101000000Z", kind="P-256"):
        """Returns the paths of certificate and key. `alternatives` as in OpenSSL's configuration: "IP:127.0.0.1,DNS:a".
        An empty `subject` leaves out the common name."""
        certificate, key, request = (self.folder / f"{name}.{ending}" for ending in ("crt", "key", "csr"))
        config = self.folder / f"{name}.conf"
        distinguished = "/O=Example" if subject == "" else f"/CN={subject or name}"
        names = f"subjectAltName = {alternatives}\n" if alternatives else ""
        config.write_text(f"""
[ca]
default_ca = it
[it]
database = {self.folder}/index
serial = {self.folder}/serial
new_certs_dir = {self.folder}
default_md = sha256
policy = any
x509_extensions = extensions
[any]
commonName = optional
organizationName = optional
[extensions]
authorityKeyIdentifier = keyid
extendedKeyUsage = {PURPOSES[purpose]}
{names}""")
        for command in (
                ["openssl", "req", "-newkey", *KEYS[kind], "-nodes", "-subj", distinguished, "-keyout", key,
                 "-out", request],
                ["openssl", "ca", "-batch", "-config", config, "-cert", self.pki.authority, "-keyfile",
                 self.pki.key("ca"), "-in", request, "-out", certificate, "-notext", "-startdate", begin, "-enddate",
                 end]):
            result = run(*command)
            if result.returncode != 0:
                raise AssertionError(result.stderr)
        return certificate, key

    def issuing_authority(self, name):
        """An authority below this one."""
        issuer = Authority(self.folder / name)
        issuer.folder.mkdir()
        run("openssl", "req", "-x509", "-newkey", *KEYS["P-256"], "-nodes", "-subj", f"/CN={name}", "-days", "300",
            "-CA", self.pki.authority, "-CAkey", self.pki.key("ca"), "-addext", "basicConstraints=critical,CA:TRUE",
            "-keyout", issuer.key("ca"), "-out", issuer.authority).check_returncode()
        return issuer


def self_signed(folder, name):
    certificate, key = folder / f"{name}.crt", folder / f"{name}.key"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
        f"/CN={name}", "-days", "30", "-keyout", key, "-out", certificate).check_returncode()
    return certificate, key


def encrypted(key, folder):
    """The same key, encrypted with a passphrase."""
    path = folder / f"encrypted-{key.name}"
    run("openssl", "pkcs8", "-topk8", "-in", key, "-out", path, "-passout", "pass:secret").check_returncode()
    return path


def handshake(port, authority, identity=None, flags=("-tls1_2",)):
    """Whether `openssl s_client` can connect. With TLS 1.2 the handshake itself fails; with 1.3 the rejection follows it."""
    arguments = ["-cert", identity[0], "-key", identity[1]] if identity else []
    result = subprocess.run(
        ["openssl", "s_client", "-brief", "-connect", f"127.0.0.1:{port}", "-CAfile", authority,
         "-verify_return_error", *flags, *arguments], stdin=subprocess.DEVNULL, capture_output=True, timeout=20)
    return result.returncode == 0 and b"CONNECTION ESTABLISHED" in result.stderr


def served_serial(port, identity):
    """The serial number of the certificate that a port presents."""
    shown = subprocess.run(
        ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-cert", identity[0], "-key", identity[1]],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=20).stdout
    return run("openssl", "x509", "-noout", "-serial", input=shown).stdout.strip().removeprefix("serial=")


def serial(certificate):
    return run("openssl", "x509", "-noout", "-serial", "-in", certificate).stdout.strip().removeprefix("serial=")


def replace(path, source):
    """Replaces the file atomically, by renaming a new one."""
    temporary = path.with_suffix(".new")
    shutil.copyfile(source, temporary)
    temporary.rename(path)
