//! The PROXY protocol header (versions 1 and 2) that a load balancer sends before the first frame.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const V2_SIGNATURE: [u8; 12] = *b"\r\n\r\n\0\r\nQUIT\n";
/// Size of the fixed part of a version 2 header: signature, version and command, family, and length.
const V2_HEADER_BYTES: usize = 16;
const V1_PREFIX: &[u8] = b"PROXY ";
/// Maximum length of a version 1 line, including CRLF.
const V1_MAX_BYTES: usize = 108;

/// The result of parsing the first bytes of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Parsed {
    /// There is no PROXY header.
    Absent,
    /// More bytes are needed.
    Incomplete,
    /// There is a PROXY header.
    Present {
        /// Length of the header in bytes.
        length: usize,
        /// The original client address, if the header has one.
        source: Option<SocketAddr>,
    },
}

/// Parses the start of a connection. `bytes` must hold at least 12 bytes.
///
/// # Errors
/// The input starts like a PROXY header but is malformed.
pub(super) fn parse(bytes: &[u8]) -> Result<Parsed, &'static str> {
    if bytes.starts_with(&V2_SIGNATURE) {
        parse_v2(bytes)
    } else if bytes.starts_with(V1_PREFIX) {
        parse_v1(bytes)
    } else {
        Ok(Parsed::Absent)
    }
}

fn parse_v1(bytes: &[u8]) -> Result<Parsed, &'static str> {
    let head = bytes.get(..V1_MAX_BYTES).unwrap_or(bytes);
    let Some(end) = head.windows(2).position(|pair| pair == b"\r\n") else {
        return if head.len() < V1_MAX_BYTES { Ok(Parsed::Incomplete) } else { Err("line too long") };
    };
    let line = head.get(V1_PREFIX.len()..end).and_then(|line| std::str::from_utf8(line).ok());
    let mut fields = line.ok_or("line is not valid UTF-8")?.split(' ');
    let source = match fields.next() {
        Some("UNKNOWN") => None,
        Some("TCP4" | "TCP6") => {
            let mut field = || fields.next().ok_or("too few fields");
            let (address, _destination, port) = (field()?, field()?, field()?);
            let address: IpAddr = address.parse().map_err(|_| "invalid source address")?;
            let port: u16 = port.parse().map_err(|_| "invalid source port")?;
            Some(SocketAddr::new(address, port))
        }
        _ => return Err("unknown address family"),
    };
    Ok(Parsed::Present { length: end + 2, source })
}

fn parse_v2(bytes: &[u8]) -> Result<Parsed, &'static str> {
    let Some(&[version_command, family, high, low]) = bytes.get(V2_SIGNATURE.len()..V2_HEADER_BYTES) else {
        return Ok(Parsed::Incomplete);
    };
    let length = V2_HEADER_BYTES + usize::from(u16::from_be_bytes([high, low]));
    let local = match version_command {
        0x20 => true,
        0x21 => false,
        _ => return Err("unknown version or command"),
    };
    let Some(addresses) = bytes.get(V2_HEADER_BYTES..length) else { return Ok(Parsed::Incomplete) };
    let source = if local { None } else { source_v2(family, addresses)? };
    Ok(Parsed::Present { length, source })
}

fn source_v2(family: u8, addresses: &[u8]) -> Result<Option<SocketAddr>, &'static str> {
    let port_at =
        |at: usize| addresses.get(at..).and_then(<[u8]>::first_chunk).map(|port| u16::from_be_bytes(*port));
    let (ip, port) = match family >> 4 {
        1 => (addresses.first_chunk::<4>().map(|ip| IpAddr::V4(Ipv4Addr::from(*ip))), port_at(8)),
        2 => (addresses.first_chunk::<16>().map(|ip| IpAddr::V6(Ipv6Addr::from(*ip))), port_at(32)),
        // Unix sockets and the unspecified family have no IP address.
        _ => return Ok(None),
    };
    match (ip, port) {
        (Some(ip), Some(port)) => Ok(Some(SocketAddr::new(ip, port))),
        _ => Err("truncated addresses"),
    }
}

#[cfg(test)]
mod tests;
